package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"
)

// The flags of TestBenchLive.
var (
	benchWorkloads = flag.String("workloads", "", "bench-live: a regular expression for whole names of workloads")
	benchWays      = flag.String("ways", "", "bench-live: the same for ways; without it all, but metered only where traffic is sparse")
	benchLength    = flag.Duration("length", 0, "bench-live: of each measurement, in whole seconds, in place of the workload's own")
	benchRTT       = flag.Duration("rtt", 0, "bench-live: round-trip time of the WAN")
	benchConfig    = flag.String("config", "", "bench-live: lines for the top of sheaf's configuration")
	benchCaptures  = flag.String("captures", "", "bench-live: a folder to keep captures of both LANs and the WAN in")
	benchJSON      = flag.String("json", "", "bench-live: a file to write the report to")
	benchPage      = flag.String("page", "", "bench-live: a page whose quote of the report is written anew")
)

// TestBenchLive is make bench-live: the busy workloads one after another over each rival, then
// all sparse ones at the same time. It fails if a bar is missed, after it has reported.
func TestBenchLive(t *testing.T) {
	if *benchWorkloads == "" {
		t.Skip("takes 22 minutes: run it with make bench-live")
	}
	require(t)
	chosen := func(pattern, name string) bool { return regexp.MustCompile("^(" + pattern + ")$").MatchString(name) }
	var costs []*cost
	var sparse []cell
	for _, w := range workloads {
		for _, r := range rivals {
			c := cell{w.name, r.name, *benchLength, *benchRTT / 2, *benchConfig, *benchCaptures}
			switch {
			case !chosen(*benchWorkloads, w.name), !chosen(cmp.Or(*benchWays, ".*"), r.name), !r.carries(w):
			case w.sparse():
				sparse = append(sparse, c)
			case r.name != "metered" || *benchWays != "":
				costs = append(costs, measureTogether(t, []cell{c})...)
			}
		}
	}
	if costs = append(costs, measureTogether(t, sparse)...); len(costs) == 0 {
		t.Fatal("nothing was measured")
	}

	r := newBenchReport(costs, *benchRTT)
	r.print(os.Stdout)
	if *benchJSON != "" {
		b, err := json.MarshalIndent(r, "", "\t")
		if err := errors.Join(err, os.WriteFile(*benchJSON, append(b, '\n'), 0o644)); err != nil {
			t.Error(err)
		}
	}
	if *benchPage != "" {
		if err := os.WriteFile(*benchPage, []byte(r.quotedIn(t, *benchPage)), 0o644); err != nil {
			t.Error(err)
		}
	}
	if slices.ContainsFunc(r.Bars, func(b ruling) bool { return !b.Holds }) {
		t.Error("a bar is missed")
	}
}

// Each rival carries a second of a fan-out, and is what carries it: through a tunnel a
// message crosses for each subscriber, to a second broker once.
func TestRivals(t *testing.T) {
	sideBySide(t)
	for _, c := range []struct {
		workload, rival string
		delivered       int
	}{{"fan-out-10", "wireguard-go", 200}, {"fan-out-10", "openvpn", 200}, {"fan-out-10", "bridge", 200}, {"nats-100", "leaf-node", 2000}} {
		m := cell{Workload: c.workload, Rival: c.rival, length: time.Second}.measure(t)
		if m == nil {
			continue
		}
		const body = 110 // bytes at least
		if once := m.Each < body; m.Delivered != c.delivered || m.BytesDown < 20*body || once != (rivalNamed(c.rival).only != "") || m.Memory == 0 {
			t.Error(m)
		}
	}
}
