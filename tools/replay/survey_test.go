package replay

import (
	"cmp"
	"io"
	"math"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/split/estimate"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
	"sheaf/tunnel"
)

func surveyed(window time.Duration) Config {
	return Config{
		Survey: true, Lane: aggregate.Config{Window: window, Registry: builtin.Registry()},
		Link: &Link{Carrier: tunnel.QUIC, Datagrams: true, RTT: 20 * time.Millisecond, Keepalive: 25 * time.Second},
	}
}

// wantSums checks that the devices add up to all bytes, and that the timeline does too.
func wantSums(t *testing.T, p *Report) {
	t.Helper()
	var devices, steps DeviceReport
	for _, d := range p.Survey.Devices {
		devices.add(&d)
	}
	for _, s := range p.Survey.Timeline.Steps {
		steps.add(&DeviceReport{Share: s})
	}
	for _, sum := range []Share{devices.Share, steps.Share} {
		if sum.BytesIn != p.BytesIn || math.Abs(sum.BytesWire-float64(p.BytesWire)) > 1 || !p.Exact() {
			t.Errorf("devices %v and timeline %v of %+v", devices.Share, steps.Share, p.Counts)
		}
	}
}

// Each point of the curve equals the result of a separate replay with that window.
func TestSurvey(t *testing.T) {
	const name, chosen = "../../testdata/telemetry-40.pcap.gz", 7 * time.Millisecond
	p := replayFile(t, name, surveyed(chosen))
	wantSums(t, p)
	windows := p.Survey.Windows
	if len(windows) != 9 || len(p.Survey.Devices) != 40 {
		t.Fatalf("%d windows, %d devices", len(windows), len(p.Survey.Devices))
	}
	if a, b := windows[0], windows[8]; a.Window != 0 || b.Window != 100*time.Millisecond || a.BytesWire <= b.BytesWire || a.MeanWait >= b.MeanWait {
		t.Errorf("from %+v to %+v", a, b)
	}
	for _, w := range windows {
		cfg := surveyed(cmp.Or(w.Window, -1))
		cfg.Survey = false
		if alone := replayFile(t, name, cfg).BytesWire; w.BytesWire != alone || w.Chosen != (w.Window == chosen) {
			t.Errorf("%+v; alone %d bytes", w, alone)
		}
	}
}

// quietHour is a live capture of one hour, whose packets arrive in the middle.
type quietHour [][]byte

func (*quietHour) Span() (from, to time.Time) { return time.Unix(0, 0), time.Unix(3600, 0) }

func (q *quietHour) Next() (p pcap.Packet, err error) {
	if len(*q) == 0 {
		return p, io.EOF
	}
	p.Time, p.Data, *q = time.Unix(1800, 0), (*q)[0], (*q)[1:]
	return p, nil
}

func TestSilenceCounts(t *testing.T) {
	r, err := New(surveyed(0))
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = r.Run(new(quietHour(stream(40000, 1883, "\xc0\x00"))))
	p := r.Report("", err)
	wantSums(t, p)
	if month, _ := p.Monthly(1); month != 720 || p.BytesKeepalives < 140*estimate.QUICKeepalive {
		t.Errorf("a month is %d times as much; %d bytes of keepalives", month, p.BytesKeepalives)
	}
	for _, w := range p.Survey.Windows {
		if w.BytesWire < p.BytesKeepalives {
			t.Errorf("%+v lacks keepalives", w)
		}
	}
	line := p.Survey.Timeline
	for i, s := range line.Steps {
		if s.BytesWire == 0 || (s.BytesIn > 0) != (i == int(30*time.Minute/line.Step)) {
			t.Errorf("step %d of %v: %+v", i, line.Step, s)
		}
	}
}

func TestTimelineIsBounded(t *testing.T) {
	line := Timeline{Step: minStep}
	for _, c := range []struct {
		at    time.Duration
		steps int
	}{{maxSteps*minStep - 1, maxSteps}, {maxSteps * minStep, maxSteps/2 + 1}, {never, 69}} {
		line.at(c.at).BytesIn++
		if len(line.Steps) != c.steps {
			t.Errorf("%d steps at %v, want %d", len(line.Steps), c.at, c.steps)
		}
	}
	if line.Steps[0].BytesIn != 2 {
		t.Errorf("it begins with %+v", line.Steps[0])
	}
}

// A heavy device is found although a scan has filled the table before it.
func TestDevicesAreBounded(t *testing.T) {
	var d devices
	for i := range countedDevices {
		d.of(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})).Packets++
	}
	full, heavy := len(d.apart), netip.MustParseAddr("fd00::1")
	d.of(heavy).BytesIn++
	all := d.report(0, map[netip.Addr]string{heavy: "press"})
	if full != countedDevices || len(d.apart) != countedDevices/2+1 || len(all) != MaxDevices+1 {
		t.Fatalf("%d devices, then %d, in %d rows", full, len(d.apart), len(all))
	}
	if rest := all[MaxDevices]; all[0].Name != "press" || rest.Address.IsValid() || rest.Packets != countedDevices-MaxDevices+1 {
		t.Errorf("from %+v to %+v", all[0], rest)
	}
}

// The bound also holds if some packet is always waiting.
func TestFlowsAreBounded(t *testing.T) {
	packets := load(t, "../../testdata/fanout-20-qos1.pcap.gz")
	for _, most := range []int{2, 4, 8} {
		cfg := surveyed(time.Second)
		cfg.Survey, cfg.MaxFlows = false, most
		r, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range packets {
			if err := r.Add(p.at, p.data); err != nil || len(r.sides.flows) > most {
				t.Fatalf("%d flows of %d: %v", len(r.sides.flows), most, err)
			}
		}
		if p := r.Report("", r.Finish()); !p.Exact() {
			t.Errorf("with %d flows: %s %s", most, p.Fault, p.Difference)
		}
	}
}
