package e2e

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// sideBySideMost is the default for -test.parallel. It is high because sideBySide limits concurrency itself.
const sideBySideMost = "1000"

var (
	turn   sync.Mutex                // held by the test that starts next
	places = make(chan struct{}, 20) // Each running test holds one slot.
)

// concurrently runs a test in parallel without waiting for a turn. It is for the longest
// tests and for parents whose subtests call sideBySide. make bench-live runs everything alone.
func concurrently(t *testing.T) {
	t.Helper()
	require(t)
	if !benchmarking() {
		t.Parallel()
	}
}

// sideBySide runs a test that mostly waits in parallel with others, after the tests that
// saturate the CPU. Tests start a second apart. More than two per CPU run at a time only while
// the CPUs are at least a third idle.
func sideBySide(t *testing.T) {
	t.Helper()
	require(t)
	sheaf(t)
	if benchmarking() {
		return
	}
	t.Parallel()
	turn.Lock()
	defer turn.Unlock()
	places <- struct{}{}
	t.Cleanup(func() { <-places })
	for idleDuring(t, time.Second) < 1.0/3 && len(places) > 2*runtime.GOMAXPROCS(0) {
	}
}

// idleDuring sleeps for d and returns the fraction of CPU time that was idle, iowait or nice (proc_stat(5)).
func idleDuring(t *testing.T, d time.Duration) float64 {
	read := func() (idle, busy float64) {
		var user, nice, system, iowait, irq, softirq, steal float64
		b, _ := os.ReadFile("/proc/stat") // A read error makes Sscan fail.
		if _, err := fmt.Sscan(string(b), new(string), &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal); err != nil {
			t.Fatalf("/proc/stat: %v", err)
		}
		return idle + iowait + nice, user + system + irq + softirq + steal
	}
	idle0, busy0 := read()
	time.Sleep(d)
	idle, busy := read()
	return (idle - idle0) / (idle - idle0 + busy - busy0)
}
