package e2e

import (
	"flag"
	"regexp"
	"testing"
)

// The flags of TestBenchLive.
var (
	benchWorkloads = flag.String("workloads", "", "bench-live: a regular expression for whole names of workloads")
	benchWays      = flag.String("ways", ".*", "bench-live: the same for ways")
	benchLength    = flag.Duration("length", 0, "bench-live: of each measurement, in whole seconds, in place of the workload's own")
	benchRTT       = flag.Duration("rtt", 0, "bench-live: round-trip time of the WAN")
	benchConfig    = flag.String("config", "", "bench-live: lines for the top of sheaf's configuration")
	benchCaptures  = flag.String("captures", "", "bench-live: a folder to keep captures of both LANs and the WAN in")
)

// Every workload over every way.
func TestBenchLive(t *testing.T) {
	if *benchWorkloads == "" {
		t.Skip("takes 20 minutes: run it with make bench-live")
	}
	require(t)
	chosen := func(pattern, name string) bool { return regexp.MustCompile("^(" + pattern + ")$").MatchString(name) }
	var sparse []cell
	for _, w := range workloads {
		for _, r := range rivals {
			c := cell{w.name, r.name, *benchLength, *benchRTT / 2, *benchConfig, *benchCaptures}
			switch {
			case !chosen(*benchWorkloads, w.name), !chosen(*benchWays, r.name), r.only != "" && r.only != w.protocol:
			case w.sparse():
				sparse = append(sparse, c)
			default:
				c.measure(t)
			}
		}
	}
	measureTogether(t, sparse)
}
