//go:build linux && seeded

package simulate

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func init() {
	exact, sched = true, scheduler{runtime.SimSeed, runtime.SimEnter, runtime.SimJump, runtime.SimStop}
}

// A seed gives the same packets at the same times. That holds after other seeds have run, and in another
// process whose garbage collector runs at other times.
func TestReplayIsExact(t *testing.T) {
	s := newSimulator(t)
	var traces []uint64
	for seed := range number(t, "SEEDS", 10) {
		trace := s.run(t, mixed(seed)).hash
		if slices.Contains(traces, trace) {
			t.Errorf("seed %d has the trace of another", seed)
		}
		traces = append(traces, trace)
		alone := exec.Command(os.Args[0], "-test.run=^TestSeeds$", "-test.v")
		alone.Env = append(os.Environ(), fmt.Sprint("SEED=", seed), "SEEDS=1", "GOGC=50", "TRACE=1")
		out, err := alone.CombinedOutput()
		if got := regexp.MustCompile(`trace \w+`).Find(out); string(got) != fmt.Sprintf("trace %016x", trace) {
			t.Errorf("seed %d: trace %016x here, %s alone (%v)", seed, trace, got, err)
		}
	}
}

// A clock jump moves a process's wall clock but not its monotonic clock. A stopped process does nothing
// while time advances.
func TestProcessFaultsAreReal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, woke := time.Now(), make(chan time.Time)
		sched.enter(1)
		go func() {
			time.Sleep(2 * sec)
			woke <- time.Now()
		}()
		sched.enter(0)
		time.Sleep(sec)
		sched.stop(1, true)
		sched.jump(1, int64(-time.Hour))
		time.Sleep(9 * sec)
		sched.stop(1, false)
		at := <-woke
		if monotonic, wall := at.Sub(began), at.Round(0).Sub(began); monotonic != 10*sec || wall != 10*sec-time.Hour {
			t.Errorf("woke after %v, by its wall clock %v", monotonic, wall)
		}
	})
}
