package e2e

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"
)

// sideBySideMost is how many tests package testing lets run at a time: all, since
// sideBySide decides.
const sideBySideMost = "100"

var (
	turn   sync.Mutex                // held by the test that starts next
	places = make(chan struct{}, 10) // a token for each that runs
)

// sideBySide has a test run beside others, after those that need the machine for
// themselves. It is for tests that mostly wait, and whose limits are in seconds. The
// parent of such subtests calls t.Parallel.
//
// They start a second apart, and beyond four only while the processors are a third idle.
func sideBySide(t *testing.T) {
	t.Helper()
	require(t)
	sheaf(t)
	t.Parallel()
	turn.Lock()
	defer turn.Unlock()
	places <- struct{}{}
	t.Cleanup(func() { <-places })
	for idleDuring(t, time.Second) < 1.0/3 && len(places) > 4 {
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
