//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// A target is an upper limit for one of sheaf's figures under a workload.
type target struct {
	workload, way string
	figure
	most float64
}

// A figure is a metric that is computed from a cell's cost, optionally relative to another cell's.
type figure struct {
	what    string
	against cell                         // An empty Workload stands for the target's own.
	of      func(m, other *cost) float64 // NaN if the measurement is too short for it
}

var (
	bytesEach      = figure{"bytes per message", cell{}, func(m, _ *cost) float64 { return m.Each }}
	megabytesADay  = figure{"MB a day", cell{}, func(m, _ *cost) float64 { return m.megabytesPerDay() }}
	ofPlain        = figure{"of plain's bytes", cell{Way: "plain"}, func(m, plain *cost) float64 { return m.inFull() / plain.inFull() }}
	anyMinute      = figure{"of plain's bytes and the keepalive, in the worst minute", cell{Way: "plain"}, worstMinute}
	ofWireguard    = figure{"of wireguard-go's CPU time", cell{Way: "wireguard-go"}, func(m, wg *cost) float64 { return m.CPUTime / wg.CPUTime }}
	timesWireguard = figure{"of wireguard-go's time per byte", cell{Way: "wireguard-go"}, func(m, wg *cost) float64 { return wg.megabits() / m.megabits() }}

	ofWireguardPerByte = figure{"of wireguard-go's CPU time per byte", cell{Way: "wireguard-go"}, func(m, wg *cost) float64 {
		return m.cpuPerGigabyte() / wg.cpuPerGigabyte()
	}}
)

// ofWorkload compares sheaf's bytes per message with those under another workload.
func ofWorkload(name string) figure {
	return figure{"of the bytes per message of " + name, cell{Workload: name, Way: "sheaf"}, func(m, other *cost) float64 { return m.Each / other.Each }}
}

// other returns the cell that the target compares with. Its Way is empty if there is none.
func (b target) other() cell {
	return cell{Workload: cmp.Or(b.against.Workload, b.workload), Way: b.against.Way}
}

// needs reports whether the target is judged by measurements of the cell.
func (b target) needs(c cell) bool {
	c = cell{Workload: c.Workload, Way: c.Way}
	return c == b.other() || c == cell{Workload: b.workload, Way: b.way}
}

// speedTargets are the targets that depend on how much CPU time sheaf needs.
var speedTargets = []target{
	{"cpu-fan-out-100", "sheaf", ofWireguard, 0.5},
	{"cpu-telemetry-200", "sheaf", ofWireguard, 0.9},
	{"throughput", "sheaf", timesWireguard, 1},
	{"throughput", "sheaf", ofWireguardPerByte, 0.85},
	{"throughput", "init --metered", ofWireguardPerByte, 1},
	{"rate-12000", "sheaf", ofWorkload("rate-6000"), 2},
	{"rate-6000", "sheaf", ofWorkload("rate-3000"), 2}, // The target above also holds if both rates compress badly.
}

// targets lists all limits that make bench-live checks.
var targets = func() []target {
	all := []target{
		{"fan-out-10", "sheaf", bytesEach, 13},
		{"fan-out-100", "sheaf", bytesEach, 1.4},
		{"control-200", "sheaf", bytesEach, 18},
		{"telemetry-200", "sheaf", bytesEach, 60},
		{"telemetry-10", "sheaf", ofPlain, 0.75},
		{"idle-1000", "sheaf", ofPlain, 0.4},
		{"idle-100", "sheaf", ofPlain, 1},
		{"idle-100", "metered", ofPlain, 0.45},
		{"nothing", "sheaf", megabytesADay, 0.25},
		{"nothing", "metered", megabytesADay, 0.12},
	}
	for _, w := range workloads {
		if w.sparse() && w.protocol != "" {
			all = append(all, target{w.name, "sheaf", anyMinute, 1}, target{w.name, "metered", anyMinute, 1})
		}
	}
	return append(all, speedTargets...)
}()

// inFull extrapolates a sparse workload's bytes to its full duration, to which the limits apply. It uses the
// rate of the last minute, because the first minute includes the compressor's warm-up.
func (c *cost) inFull() float64 {
	end := len(c.until) - 1
	if end < 60 {
		return c.bytes()
	}
	return c.bytes() + float64(c.until[end]-c.until[end-60])*max(sparseLength.Seconds()-float64(end), 0)/60
}

// keepaliveAMinute is the peak of keepalive bytes per minute, which occurs while the interval is being
// learnt: three keepalives of 29 bytes, and three probes and their echoes of 35 bytes each.
const keepaliveAMinute = 3*29 + 3*2*35

// worstMinute returns the highest ratio of sheaf's bytes to the baseline's plus keepalives in any 60 s
// window. The baseline's window starts a second earlier, because batching can delay packets into sheaf's
// window.
func worstMinute(m, plain *cost) float64 {
	var parts []float64
	for end := 60; end < len(m.until); end++ {
		allowed := plain.until[end] - plain.until[max(end-61, 0)] + keepaliveAMinute
		parts = append(parts, float64(m.until[end]-m.until[end-60])/float64(allowed))
	}
	if parts == nil {
		return math.NaN()
	}
	return slices.Max(parts)
}

// A verdict is the result of comparing a measurement with its limit.
type verdict struct {
	Of    string  `json:"of"`
	What  string  `json:"what"`
	Got   float64 `json:"got"`
	Most  float64 `json:"at_most"`
	Holds bool    `json:"holds"`
}

func (r verdict) String() string {
	return fmt.Sprintf("%s: %.3f %s, at most %.4g", r.Of, r.Got, r.What, r.Most)
}

// verdicts compares the median of each cell's runs with its targets. On a WAN with delay only the
// target for the worst minute applies.
func verdicts(costs []*cost) (all []verdict) {
	for _, b := range targets {
		others := runsOf(costs, b.other().Workload, b.other().Way)
		for _, runs := range groupBy(runsOf(costs, b.workload, b.way), func(m *cost) string { return m.cell.String() }) {
			if b.against.Way != "" && len(others) < len(runs) || runs[0].delay > 0 && b.what != anyMinute.what {
				continue
			}
			got := spreadOf(runs, func(m *cost) float64 {
				if b.against.Way == "" {
					return b.of(m, nil)
				}
				return b.of(m, others[slices.Index(runs, m)]) // The peer's run of the same round.
			}).Median
			if !math.IsNaN(got) && !math.IsInf(got, 0) {
				all = append(all, verdict{runs[0].cell.String(), b.what, got, b.most, got <= b.most})
			}
		}
	}
	return all
}

// runsOf returns the costs of a workload and a way.
func runsOf(costs []*cost, workload, way string) (runs []*cost) {
	for _, m := range costs {
		if m.Workload == workload && m.Way == way {
			runs = append(runs, m)
		}
	}
	return runs
}

// The busy workloads stay within their byte limits.
func TestBusyByteLimits(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, name := range []string{"fan-out-10", "fan-out-100", "control-200", "telemetry-200"} {
		t.Run(name, func(t *testing.T) {
			lab.Parallel(t)
			all := verdicts([]*cost{cell{Workload: name, Way: "sheaf"}.run(t)})
			if len(all) != 1 {
				t.Fatalf("got %v, want one byte limit", all)
			}
			lab.WantBytes(t, name, all[0].Got, 0, all[0].Most)
		})
	}
}

// The sparse workloads stay within their byte limits over two client keepalive intervals. No minute costs
// more than it would without the tunnel, apart from keepalives. That also holds at satellite latency, which
// cannot make the baseline cheaper.
func TestSparseByteLimits(t *testing.T) {
	lab.ParallelUnlimited(t) // This test takes as long as all the parallel tests together, so it starts first.
	var cells []cell
	add := func(way string, delay time.Duration, names ...string) {
		for _, name := range names {
			cells = append(cells, cell{Workload: name, Way: way, length: 2 * pingEvery, delay: delay})
		}
	}
	names := []string{"idle-1", "idle-10", "idle-100", "telemetry-20", "telemetry-10", "idle-1000"}
	add("sheaf", 300*time.Millisecond, names[:4]...)
	add("sheaf", 0, names...)
	add("metered", 0, "idle-100")
	add("plain", 0, names...)
	for _, r := range verdicts(measureTogether(t, cells)) {
		t.Log(r)
		lab.WantAtMost(t, r.Of+": "+r.What, r.Got, r.Most)
	}
}

func TestLimitEvaluation(t *testing.T) {
	// A ping in seconds 10 and 70, and more bytes in one second.
	pings := func(way string, seconds, at int, more uint64) *cost {
		m := &cost{Workload: "idle-1", Way: way, until: []uint64{0}}
		for s := range seconds {
			m.until = append(m.until, m.until[s]+map[int]uint64{10: 160, 70: 160}[s]+map[int]uint64{at: more}[s])
		}
		m.BytesUp = m.until[seconds]
		return m
	}
	for seconds, want := range map[int]float64{59: 167, 120: 1607, 600: 327, 660: 327} {
		if got := pings("sheaf", seconds, 0, 7).inFull(); got != want {
			t.Errorf("%d s in full: %v bytes, not %v", seconds, got, want)
		}
	}
	plain := pings("plain", 120, 0, 0)
	for _, at := range []int{0, 65, 119} {
		for more, want := range map[uint64]bool{keepaliveAMinute: true, keepaliveAMinute + 1: false} {
			if r := verdicts([]*cost{plain, pings("sheaf", 120, at, more)}); len(r) != 1 || r[0].Holds != want {
				t.Errorf("%d bytes more in second %d: %v", more, at, r)
			}
		}
	}
	if r := verdicts([]*cost{plain, pings("sheaf", 59, 0, 0)}); r != nil {
		t.Errorf("of less than a minute: %v", r)
	}
	if r := verdicts([]*cost{pings("sheaf", 120, 0, 0)}); r != nil {
		t.Errorf("without plain: %v", r)
	}
	rate := func(workload string, each float64) *cost {
		return &cost{Workload: workload, Way: "sheaf", Each: each}
	}
	for each, want := range map[float64]bool{8: true, 8.1: false} {
		if r := verdicts([]*cost{rate("rate-6000", 4), rate("rate-12000", each)}); len(r) != 1 || r[0].Holds != want {
			t.Errorf("%v bytes at twice the rate: %v", each, r)
		}
	}
	for _, b := range targets {
		if !wayNamed(b.way).carries(workloadNamed(b.workload)) {
			t.Errorf("never measured: %+v", b)
		}
	}
}
