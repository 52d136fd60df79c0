package e2e

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// sideBySideMost is how many tests package testing lets run at a time: all, since
// sideBySide decides.
const sideBySideMost = "1000"

var (
	turn   sync.Mutex                // held by the test that starts next
	places = make(chan struct{}, 20) // a token for each that runs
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

// idleDuring waits, and returns the part of that time in which the processors had nothing
// to do that was pressing (proc_stat(5)).
func idleDuring(t *testing.T, d time.Duration) float64 {
	read := func() (idle, busy float64) {
		var user, nice, system, iowait, irq, softirq, steal float64
		b, _ := os.ReadFile("/proc/stat") // or the scan fails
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
