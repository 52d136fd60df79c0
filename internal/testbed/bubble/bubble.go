// Package bubble runs tests that use gVisor's TCP/IP stack in virtual time.
// Other tests use [testing/synctest] directly.
//
// gVisor parks its idle workers in a way that synctest does not count as blocked, so virtual time would never advance.
// With these flags, which the Makefile passes, this package changes that entry in the runtime's table:
//
//	go test -tags=bubble -ldflags=-checklinkname=0
//
// Without them, the same tests run in real time.
//
// The change applies to the whole test program. It also lets virtual time advance during a select on a channel
// from outside the bubble, so a test must not wait for a goroutine outside its bubble.
package bubble

import (
	"testing"
	"testing/synctest"
	"time"
)

// windDown is how long goroutines and timers may outlive a test's cleanup. Virtual time stops after that.
const windDown = 5 * time.Minute

// Test runs f in a synctest bubble if [Virtual] is true, and otherwise in real time.
// As in any bubble, f must not call t.Run or t.Parallel, or wait on a real socket.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if !Virtual {
		f(t)
		return
	}
	if errRuntime != nil {
		t.Fatal(errRuntime)
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(windDown) })
		f(t)
	})
}
