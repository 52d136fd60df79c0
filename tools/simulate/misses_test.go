//go:build linux

package simulate

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// A miss is a figure that does not reach its target in one cell.
type miss struct {
	cell   string // cell is the name of the test.
	figure string
	// oneIn is n if the figure misses in about one of n runs, or the constant always. Figures vary
	// because of the gateways' jitter and the order of goroutines.
	oneIn int
	bound float64 // bound is the figure beyond which the test reports a regression.
}

const always = 0

// knownMisses lists the figures that miss their targets. To check the occasional ones, repeat
// their tests with SEEDS.
var knownMisses = []miss{
	// The figure includes the headers of the packets that hosts send during the recovery, and
	// the TCP probes that are under way when the link returns. It reaches 1,310 bytes, and 2,320
	// on iridium.
	{"TestTargetOutage/100ms/5s/from-site", "extra bytes", 10, 1700},
	{"TestTargetOutage/100ms/5s/from-hub", "extra bytes", 4, 1700},
	{"TestTargetOutage/100ms/20s/from-site", "extra bytes", 200, 1700},
	{"TestTargetOutage/100ms/20s/from-hub", "extra bytes", 200, 1700},
	{"TestTargetOutage/100ms/2m0s/from-site", "extra bytes", 100, 1700},
	{"TestTargetOutage/100ms/2m0s/from-hub", "extra bytes", 10, 1700},
	{"TestTargetOutage/100ms/10m0s/from-site", "extra bytes", 10, 1700},
	{"TestTargetOutage/100ms/10m0s/from-hub", "extra bytes", 30, 1700},
	{"TestTargetOutage/nat/5s/from-site", "extra bytes", 10, 1700},
	{"TestTargetOutage/nat/5s/from-hub", "extra bytes", 4, 1700},
	{"TestTargetOutage/nat/20s/from-hub", "extra bytes", 100, 1700},
	{"TestTargetOutage/nat/2m0s/from-site", "extra bytes", 100, 1700},
	{"TestTargetOutage/nat/2m0s/from-hub", "extra bytes", 10, 1700},
	{"TestTargetOutage/nat/10m0s/from-site", "extra bytes", 10, 1700},
	{"TestTargetOutage/nat/10m0s/from-hub", "extra bytes", 10, 1700},
	{"TestTargetOutage/iridium/5s/from-site", "extra bytes", 30, 2500},
	{"TestTargetOutage/iridium/5s/from-hub", "extra bytes", 15, 2500},
	{"TestTargetOutage/iridium/20s/from-site", "extra bytes", 200, 2500},
	{"TestTargetOutage/iridium/20s/from-hub", "extra bytes", 1, 2500},
	{"TestTargetOutage/iridium/2m0s/from-site", "extra bytes", 2, 2500},
	{"TestTargetOutage/iridium/2m0s/from-hub", "extra bytes", 1, 2500},
	{"TestTargetOutage/iridium/10m0s/from-site", "extra bytes", 2, 2500},
	{"TestTargetOutage/iridium/10m0s/from-hub", "extra bytes", 1, 2500},
	// Each of 60 outages costs a ping and a retransmission, which exceeds the budget. The figure reaches 1.22.
	{"TestTargetMatrix/flap/1x30s", "bytes relative to budget", always, 1.25},
	// A ping finds the link up to a second after it returns, which makes up to 5.7 s. If plain's
	// retransmission happens to come sooner, the target is 4.75 s.
	{"TestTargetMatrix/blip/fan20", "p99 seconds, lower bound", 5, 6.5},
	// In some runs the start of the transfer overflows the link's buffer once. The figure then
	// reaches 0.5 s, and the target is 0.34 s.
	{"TestTargetAlarms/mqtt-down", "p99 seconds", 50, 0.9},
	{"TestTargetAlarms/mqtt-up", "p99 seconds", 50, 0.9},
	{"TestTargetAlarms/mqtt-down-4", "p99 seconds", 50, 0.9},
	// The losses and the order of goroutines decide. The figure averages 431 s and reaches 580 s, and the target
	// averages 470 s.
	{"TestTargetTransferOnSlowLinks/4.8k-10s", "seconds", 5, 600},
	// With steady traffic there are no keepalives to save, and one packet can decide. The figure
	// reaches 1.013.
	{"TestTargetMetered/nat-0s/1x1s", "bytes relative to default", 1, 1.03},
	{"TestTargetMetered/nat-0s/1x30s", "bytes relative to default", always, 1.03},
	{"TestTargetMetered/nat-0s/5x10s", "bytes relative to default", 10, 1.03},
	{"TestTargetMetered/nat-0s/20x10s", "bytes relative to default", 4, 1.03},
	{"TestTargetMetered/nat-0s/cmd", "bytes relative to default", always, 1.03},
	{"TestTargetMetered/nat-0s/fan20", "bytes relative to default", 4, 1.03},
	{"TestTargetMetered/nat-30s/1x1s", "bytes relative to default", 1, 1.03},
	{"TestTargetMetered/nat-30s/5x10s", "bytes relative to default", 10, 1.03},
	{"TestTargetMetered/nat-30s/20x10s", "bytes relative to default", 4, 1.03},
	{"TestTargetMetered/nat-30s/fan20", "bytes relative to default", 4, 1.03},
}

// staleAfter returns how many runs in a row must meet the target to show that the miss is gone.
// By chance, that happens less than once in 400 million times.
func (m miss) staleAfter() int { return max(20*m.oneIn, 1) }

// metInARow counts for each known miss that has been measured how often it has met its target
// since it last missed. The tests of one process do not run in parallel.
var metInARow = map[miss]int{}

// judge records a figure of a known miss, and returns what is wrong with it.
func (m miss) judge(got, target float64) error {
	metInARow[m]++
	if got > target {
		metInARow[m] = 0
	}
	switch {
	case !(got <= max(target, m.bound)):
		return fmt.Errorf("the known miss exceeds its bound of %g", m.bound)
	case metInARow[m] >= m.staleAfter():
		return fmt.Errorf("it has met the target %d times in a row; remove it from knownMisses", metInARow[m])
	}
	return nil
}

// missTarget reports that bytes, seconds or a similar figure have missed their target. Such figures vary with the order
// of goroutines, so a miss fails the test only with exact replay.
func missTarget(t testing.TB, format string, args ...any) {
	t.Helper()
	text := fmt.Sprintf(format, args...)
	if exact {
		t.Error("MISSED", text)
	} else {
		t.Logf("MISSED %s (only exact replay judges targets)", text)
	}
}

// atMost prints a figure, and calls missTarget if it exceeds its target. For a known miss, it does so if the figure
// exceeds its bound, or if it no longer misses.
func atMost(t testing.TB, figure string, got, target float64) {
	t.Helper()
	line := fmt.Sprintf("%s: %.4g, target %.4g", figure, got, target)
	i := slices.IndexFunc(knownMisses, func(m miss) bool { return m.cell == t.Name() && m.figure == figure })
	switch {
	case i >= 0:
		if err := knownMisses[i].judge(got, target); err != nil {
			missTarget(t, "%s: %v", line, err)
		} else {
			t.Logf("%s (KNOWN MISS, bound %g)", line, knownMisses[i].bound)
		}
	case got <= target:
		t.Log(line)
	default:
		missTarget(t, "%s", line)
	}
}

// checkMissesExist returns the exit code for a run of the tests that has ended with the given one.
// If a test has run in full, each of its known misses must have been measured.
func checkMissesExist(code int) int {
	isSet := func(name string) bool { return flag.Lookup(name).Value.String() != "" }
	haveAllRun := len(metInARow) > 0 && !slices.ContainsFunc([]string{"test.run", "test.skip"}, isSet)
	if code == 0 && !areMissesMeasured(func(test string) bool { return haveAllRun || test == os.Getenv(workerTest) }) {
		return 1
	}
	return code
}

// areMissesMeasured reports whether this process has measured the known misses of the selected top-level tests.
func areMissesMeasured(isSelected func(test string) bool) bool {
	are := true
	for _, m := range knownMisses {
		test, _, _ := strings.Cut(m.cell, "/")
		if _, ok := metInARow[m]; !ok && isSelected(test) && !testing.Short() {
			fmt.Fprintf(os.Stderr, "FAIL: knownMisses lists %q of %s, which no test measures\n", m.figure, m.cell)
			are = false
		}
	}
	return are
}

// A failureCounter counts a test's errors instead of reporting them.
type failureCounter struct {
	testing.TB
	failures int
}

func (c *failureCounter) Error(...any) { c.failures++ }

func TestOnlyExactReplayJudgesTargets(t *testing.T) {
	for got, shouldFail := range map[float64]bool{1000: false, 1001: exact} {
		counter := &failureCounter{TB: t}
		atMost(counter, "bytes", got, 1000)
		if (counter.failures > 0) != shouldFail {
			t.Errorf("%v of 1000 bytes have caused %d failures", got, counter.failures)
		}
	}
}

func TestKnownMissMustStillMiss(t *testing.T) {
	const target, bound = 1, 2
	for oneIn, runs := range map[int]int{always: 1, 3: 60} {
		m := miss{t.Name(), "figure", oneIn, bound}
		defer delete(metInARow, m)
		if m.judge(bound+0.1, target) == nil || m.judge(bound, target) != nil {
			t.Errorf("one in %d: the bound is not %d", oneIn, bound)
		}
		for run := 1; run <= runs; run++ {
			if err := m.judge(target, target); (err != nil) != (run == runs) {
				t.Errorf("one in %d, run %d: %v", oneIn, run, err)
			}
		}
	}
}
