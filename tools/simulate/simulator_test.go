//go:build linux

package simulate

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"gvisor.dev/gvisor/pkg/log"

	"sheaf/tunnel"
)

type key struct{ path, fingerprint string }

// A simulator runs the plans of a test. It has a key for each gateway and a spare one.
type simulator struct{ keys [maxGateways + 1]key }

func newSimulator(t *testing.T) *simulator {
	t.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "1")
	log.SetTarget(&log.Writer{Next: io.Discard}) // gVisor would warn of every duplicate SYN.
	cryptotest.SetGlobalRandom(t, 0)
	var s simulator
	for i := range s.keys {
		k, err := tunnel.GenerateKey()
		must(err)
		s.keys[i] = key{filepath.Join(t.TempDir(), "key"), k.Fingerprint().String()}
		must(k.Save(s.keys[i].path))
	}
	return &s
}

// stateDir returns a folder for the gateways' files. It is in memory if possible, because a gateway waits for the disk
// whenever it saves one, which it does many times in each real second.
func stateDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "simulate")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// run simulates a plan.
func (s *simulator) run(t *testing.T, p *plan) (o outcome) {
	w := &world{plan: p, link: p.link, dir: stateDir(t), keys: s.keys, sessions: slices.Clone(p.sessions), digest: xxhash.New()}
	w.findings = map[promise]string{}
	defer time.AfterFunc(10*time.Minute, func() {
		debug.SetTraceback("all")
		panic("virtual time stands still: a goroutine spins, or waits for a mutex whose holder is blocked")
	}).Stop()
	defer func() {
		if r := recover(); r != nil { // synctest panics if goroutines remain.
			stacks := make([]byte, 16<<10)
			w.findings[leftover] = fmt.Sprintf("%v\n%s", r, stacks[:runtime.Stack(stacks, true)])
		}
		o = read(w, &w.outcome)
	}()
	runWithSeed(t, p.seed, func(*testing.T) { w.run() })
	return
}

// runWithSeed runs f in virtual time. With exact replay, the run depends only on the seed, and not on earlier tests.
func runWithSeed(t *testing.T, seed uint64, f func(*testing.T)) {
	cryptotest.SetGlobalRandom(t, seed)
	if exact {
		sched.seed(seed)
	}
	synctest.Test(t, f)
}

// inVirtualTime runs a test that has no plan, with the seed in SEED.
func inVirtualTime(t *testing.T, f func(*testing.T)) { runWithSeed(t, number(t, "SEED", 0), f) }

func replayCommand(t *testing.T, seed uint64) string {
	return fmt.Sprintf("make simulate RUN='^%s$$' SEED=%d SEEDS=1 TRACE=1", t.Name(), seed)
}

// check simulates a plan and fails the test with its findings.
func (s *simulator) check(t *testing.T, p *plan) outcome {
	t.Helper()
	replay := replayCommand(t, p.seed)
	_ = os.WriteFile(os.Getenv(replayFile), []byte(replay), 0o600)
	o := s.run(t, p)
	_ = os.Remove(os.Getenv(replayFile))
	var found string
	areAllTargets := true
	for _, promise := range slices.Sorted(maps.Keys(o.findings)) {
		found += fmt.Sprintln(promise, o.findings[promise])
		areAllTargets = areAllTargets && promise.isTarget()
	}
	switch {
	case found == "":
	case areAllTargets:
		missTarget(t, "%v\n%srepeat with: %s", p, found, replay)
	default:
		t.Errorf("%v\n%srepeat with: %s", p, found, replay)
	}
	return o
}

// skipIfShort leaves a long test to CI.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make check STEP=simulate-exact")
	}
}

// sample returns the cases of a sweep that a test runs. With -short, they are the first and every nth after it.
func sample[Case any](n int, cases []Case) (selected []Case) {
	for i, c := range cases {
		if !testing.Short() || i%n == 0 {
			selected = append(selected, c)
		}
	}
	return selected
}

// seeds returns the seeds that a test runs: SEEDS of them, by default count, starting at SEED.
// With -short, the default is a twenty-fifth of count, but at least two so that both sites have a turn.
func seeds(t *testing.T, count uint64) []uint64 {
	if testing.Short() {
		count = min(count, max(2, count/25))
	}
	var list []uint64
	for i := range cmp.Or(number(t, "SEEDS", 0), count) {
		list = append(list, number(t, "SEED", 0)+i)
	}
	return list
}
