package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A sample is one measurement of something that depends on the machine, such as a latency.
// A test only logs its samples. make bench-live repeats the test and reports their medians.
type sample struct {
	what     string // What was measured, and in which unit.
	value    float64
	baseline float64 // The same without the tunnel, unless what names another peer. Zero if there is none.
	limit    float64 // The highest median that make bench-live accepts. Zero if there is none.
}

// samples holds everything that was observed since the last call of takeSamples.
var samples struct {
	sync.Mutex
	all []sample
}

// observe logs a sample and keeps it for make bench-live.
func observe(t *testing.T, s sample) {
	t.Helper()
	t.Logf("%s: %s (baseline %s)", s.what, rounded(s.value), rounded(s.baseline))
	s.what = t.Name() + ": " + s.what
	samples.Lock()
	defer samples.Unlock()
	samples.all = append(samples.all, s)
}

// observeTime is observe for a duration.
func observeTime(t *testing.T, what string, got, baseline time.Duration) {
	t.Helper()
	observe(t, sample{what: what + ", ms", value: ms(got), baseline: ms(baseline)})
}

// takeSamples removes the samples of t's subtests and returns them, named relative to t.
func takeSamples(t *testing.T) []sample {
	samples.Lock()
	defer samples.Unlock()
	all := samples.all
	samples.all = nil
	for i := range all {
		all[i].what = strings.TrimPrefix(all[i].what, t.Name()+"/")
	}
	return all
}

// Bytes on the link depend on scheduling: a broker that is interrupted spreads one fan-out
// over several frames, and each frame pays for the transport's headers. A gateway that
// stopped merging would need twenty times the bytes or more.
const (
	// medianSlack is the factor by which a median on an idle machine may exceed the typical figure.
	medianSlack = 1.3
	// loadSlack is the further factor by which a single run on a busy machine may exceed it.
	loadSlack = 2
)

// wantBytes checks the link bytes per message of one run. The limit applies to the median in
// make bench-live, and loadSlack times the limit applies to every run.
func wantBytes(t *testing.T, what string, got, baseline, limit float64) {
	t.Helper()
	observe(t, sample{what + ", bytes per message", got, baseline, limit})
	wantAtMost(t, what+", bytes per message", got, loadSlack*limit)
}

// wantAtMost fails the test if a count exceeds its limit or is not a number.
func wantAtMost(t *testing.T, what string, got, limit float64) {
	t.Helper()
	if !(got <= limit) {
		t.Errorf("%s: got %.2f, want at most %.2f", what, got, limit)
	}
}

// A spread describes repeated measurements.
type spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// spreadOf returns the spread of one figure over at least one run.
func spreadOf[T any](runs []T, figure func(T) float64) spread {
	var v []float64
	for _, r := range runs {
		v = append(v, figure(r))
	}
	slices.Sort(v)
	return spread{(v[(len(v)-1)/2] + v[len(v)/2]) / 2, v[0], v[len(v)-1]}
}

func (s spread) String() string {
	if rounded(s.Min) == rounded(s.Max) {
		return rounded(s.Median)
	}
	return fmt.Sprintf("%s (%s to %s)", rounded(s.Median), rounded(s.Min), rounded(s.Max))
}

// groupBy groups values with equal keys, in the order of their first appearance.
func groupBy[T any](values []T, key func(T) string) (groups [][]T) {
	for _, v := range values {
		i := slices.IndexFunc(groups, func(g []T) bool { return key(g[0]) == key(v) })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], v)
	}
	return groups
}

func TestSpread(t *testing.T) {
	for want, runs := range map[string][]float64{
		"7.00": {7}, "2.00 (1.00 to 900)": {900, 1, 2}, "2.50 (1.00 to 9.00)": {9, 2, 3, 1},
	} {
		if got := spreadOf(runs, func(v float64) float64 { return v }).String(); got != want {
			t.Errorf("%v: got %q, want %q", runs, got, want)
		}
	}
}
