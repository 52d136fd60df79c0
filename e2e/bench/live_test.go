//go:build linux

package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// The flags of TestBenchLive.
var (
	benchWorkloads = flag.String("workloads", "", "bench-live: a regular expression for whole names of workloads")
	benchWays      = flag.String("ways", "", "bench-live: the same for ways; without it all, but metered only where traffic is sparse, and init --metered also for CPU time")
	benchScenarios = flag.String("scenarios", "", "bench-live: a regular expression for whole names of scenarios")
	benchSpeed     = flag.Bool("speed", false, "bench-live: measure only what the limits for CPU time, throughput and high rates need")
	benchRounds    = flag.Int("rounds", 3, "bench-live: how often each measurement is repeated")
	benchLength    = flag.Duration("length", 0, "bench-live: of each measurement, in whole seconds, in place of the workload's own")
	benchRTT       = flag.Duration("rtt", 0, "bench-live: round-trip time of the WAN")
	benchConfig    = flag.String("config", "", "bench-live: lines for the top of sheaf's configuration")
	benchCaptures  = flag.String("captures", "", "bench-live: a folder to keep captures of both LANs and the WAN in")
	benchPrevious  = flag.String("previous", "", "bench-live: the absolute path of another build of sheaf, measured as the way previous")
	benchJSON      = flag.String("json", "", "bench-live: a file to write the report to")
	benchPage      = flag.String("page", "", "bench-live: a Markdown page whose data files and tables are updated")
)

// chosen reports whether a flag's regular expression matches the whole name.
func chosen(pattern, name string) bool {
	return regexp.MustCompile("^(" + pattern + ")$").MatchString(name)
}

// chosenCells returns the cells that the flags select.
func chosenCells() (busy, sparse []cell) {
	for _, w := range workloads {
		for _, r := range allWays {
			c := cell{w.name, r.name, *benchLength, *benchRTT / 2, *benchConfig, *benchCaptures}
			switch {
			case *benchSpeed && slices.ContainsFunc(speedTargets, func(b target) bool { return b.needs(c) }):
				busy = append(busy, c)
			case !chosen(*benchWorkloads, w.name), !chosen(cmp.Or(*benchWays, ".*"), r.name), !r.carries(w):
			case w.sparse():
				sparse = append(sparse, c)
			case !r.metered || w.offloads && r.name == "init --metered" || *benchWays != "":
				busy = append(busy, c)
			}
		}
	}
	return busy, sparse
}

// TestBenchLive is make bench-live. Each round measures every busy cell and scenario once, so
// that a change in the machine's speed affects sheaf and its peers alike. Sparse cells count
// bytes for ten minutes, once and all at the same time. A median over its limit fails the run.
func TestBenchLive(t *testing.T) {
	if *benchWorkloads == "" && *benchScenarios == "" && !*benchSpeed {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	lab.Require(t)
	if *benchPrevious != "" {
		allWays = append(allWays, way{name: "previous", join: sheafWith(*benchPrevious, "")})
	}
	busy, sparse := chosenCells()
	byName := scenarios(t)
	var costs []*cost
	var observed []lab.Sample
	for round := range *benchRounds {
		t.Run(fmt.Sprint("round ", round+1), func(t *testing.T) {
			for _, c := range busy {
				costs = append(costs, measureTogether(t, []cell{c})...)
			}
			for _, name := range slices.Sorted(maps.Keys(byName)) {
				if chosen(*benchScenarios, name) || *benchSpeed && name == hubCPUScenario {
					t.Run(name, byName[name])
				}
			}
			observed = append(observed, lab.TakeSamples(t)...)
		})
	}
	costs = append(costs, measureTogether(t, sparse)...)
	if len(costs)+len(observed) == 0 {
		t.Fatal("nothing was measured")
	}

	r := newBenchReport(costs, observed, *benchRTT)
	r.print(os.Stdout)
	if *benchJSON != "" {
		b, err := json.MarshalIndent(r, "", "\t")
		if err := errors.Join(err, os.WriteFile(*benchJSON, append(b, '\n'), 0o644)); err != nil {
			t.Error(err)
		}
	}
	publishTable(t, r.workloadTable(), *benchPage, "workloads")
	publishTable(t, r.scenarioTable(), *benchPage, "scenarios")
	if slices.ContainsFunc(r.Verdicts, func(b verdict) bool { return !b.Holds }) {
		t.Error("a median exceeds its limit")
	}
}

// Each way carries a one-second fan-out, and the byte counts prove that the traffic used it. A message
// crosses a VPN once per subscriber, but a broker bridge only once.
func TestRivals(t *testing.T) {
	lab.Parallel(t)
	for _, c := range []struct {
		workload, way string
		delivered     int
	}{{"fan-out-10", "wireguard-go", 200}, {"fan-out-10", "openvpn", 200}, {"fan-out-10", "bridge", 200}, {"nats-100", "leaf-node", 2000}} {
		m := cell{Workload: c.workload, Way: c.way, length: time.Second}.measure(t)
		if m == nil {
			continue
		}
		const body = 110 // bytes at least
		if once := m.Each < body; m.Delivered != c.delivered || m.BytesDown < 20*body || once != (wayNamed(c.way).only != "") || m.Memory == 0 {
			t.Errorf("the measurement is %+v, want %v messages delivered, some memory, at least 20 bodies on the link, and less than a body for each delivery only with a bridge or a leaf node", m, c.delivered)
		}
	}
}
