//go:build linux

package lab

import (
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
)

// A Sample is one measurement of something that depends on the machine, such as a latency.
// A test only logs its samples. make bench-live repeats the test and reports their medians.
type Sample struct {
	What     string // What was measured, and in which unit.
	Value    float64
	Baseline float64 // The same without the tunnel, unless What names another peer. Zero if there is none.
	Limit    float64 // The highest median that make bench-live accepts. Zero if there is none.
}

// samples holds everything that was observed since the last call of TakeSamples.
var samples struct {
	sync.Mutex
	all []Sample
}

// Observe logs a sample and keeps it for make bench-live.
func Observe(t *testing.T, s Sample) {
	t.Helper()
	t.Logf("%s: %s (baseline %s)", s.What, Rounded(s.Value), Rounded(s.Baseline))
	s.What = t.Name() + ": " + s.What
	samples.Lock()
	defer samples.Unlock()
	samples.all = append(samples.all, s)
}

// ObserveTime is like Observe for a duration.
func ObserveTime(t *testing.T, what string, got, baseline time.Duration) {
	t.Helper()
	Observe(t, Sample{What: what + ", ms", Value: Milliseconds(got), Baseline: Milliseconds(baseline)})
}

// TakeSamples removes the samples of t's subtests and returns them, named relative to t.
func TakeSamples(t *testing.T) []Sample {
	samples.Lock()
	defer samples.Unlock()
	all := samples.all
	samples.all = nil
	for i := range all {
		all[i].What = strings.TrimPrefix(all[i].What, t.Name()+"/")
	}
	return all
}

// Bytes on the link depend on scheduling: a broker that is interrupted spreads one fan-out
// over several frames, and each frame pays for the transport's headers. A gateway that
// stopped merging would need twenty times the bytes or more.
const (
	// MedianSlack is the factor by which a median on an idle machine may exceed the typical figure.
	MedianSlack = 1.3
	// loadSlack is the further factor by which a single run on a busy machine may exceed it.
	loadSlack = 2
)

// WantBytes checks the link bytes per message of one run. The limit applies to the median in
// make bench-live, and loadSlack times the limit applies to every run.
func WantBytes(t *testing.T, what string, got, baseline, limit float64) {
	t.Helper()
	Observe(t, Sample{what + ", bytes per message", got, baseline, limit})
	WantAtMost(t, what+", bytes per message", got, loadSlack*limit)
}

// WantAtMost fails the test if a count exceeds its limit or is not a number.
func WantAtMost(t *testing.T, what string, got, limit float64) {
	t.Helper()
	if !(got <= limit) {
		t.Errorf("%s: got %.2f, want at most %.2f", what, got, limit)
	}
}

// Rounded formats a figure. Zero stands for one that does not exist.
func Rounded(v float64) string {
	if v == 0 {
		return "-"
	}
	return results.Figure(v)
}

// Milliseconds converts a duration without rounding it.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
