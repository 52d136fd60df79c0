//go:build linux

package lab

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// maxParallel is the default for -test.parallel. It is high because Parallel limits concurrency itself.
const maxParallel = "1000"

var (
	startMu       sync.Mutex                // held by the test that starts next
	parallelSlots = make(chan struct{}, 20) // Each running test holds one slot.
)

// ParallelUnlimited runs a test in parallel without waiting for a turn. It is for the longest
// tests and for parents whose subtests call Parallel. make bench-live runs everything alone.
func ParallelUnlimited(t *testing.T) {
	t.Helper()
	Require(t)
	if !Benchmarking() {
		t.Parallel()
	}
}

// Parallel runs a test that mostly waits in parallel with others, after the tests that
// saturate the CPU. Tests start a second apart. More than two per CPU run at a time only while
// the CPUs are at least a third idle.
func Parallel(t *testing.T) {
	t.Helper()
	Require(t)
	Sheaf(t)
	if Benchmarking() {
		return
	}
	t.Parallel()
	startMu.Lock()
	defer startMu.Unlock()
	parallelSlots <- struct{}{}
	t.Cleanup(func() { <-parallelSlots })
	for idleShare(t, time.Second) < 1.0/3 && len(parallelSlots) > 2*runtime.GOMAXPROCS(0) {
	}
}

// idleShare sleeps for d and returns the fraction of CPU time that was idle, iowait or nice (proc_stat(5)).
func idleShare(t *testing.T, d time.Duration) float64 {
	read := func() (idle, busy float64) {
		var user, nice, system, iowait, irq, softirq, steal float64
		b, _ := os.ReadFile("/proc/stat") // A read error makes Sscan fail.
		if _, err := fmt.Sscan(string(b), new(string), &user, &nice,
			&system, &idle, &iowait, &irq, &softirq, &steal); err != nil {
			t.Fatalf("/proc/stat: %v", err)
		}
		return idle + iowait + nice, user + system + irq + softirq + steal
	}
	idle0, busy0 := read()
	time.Sleep(d)
	idle, busy := read()
	return (idle - idle0) / (idle - idle0 + busy - busy0)
}
