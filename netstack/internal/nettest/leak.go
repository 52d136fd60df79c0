package nettest

import (
	"runtime"
	"strings"
	"testing"
	"time"
)

// NoLeaks fails the test if goroutines of netstack or gVisor outlive its cleanup. Call it first.
func NoLeaks(t *testing.T) {
	before := Goroutines()
	t.Cleanup(func() {
		deadline := time.Now().Add(5 * time.Second)
		for {
			after := Goroutines()
			if len(after) <= len(before) {
				return
			}
			if time.Now().After(deadline) {
				t.Errorf("%d goroutines before, %d after:\n%s", len(before), len(after), strings.Join(after, "\n\n"))
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// Goroutines returns the stack traces of the goroutines of netstack and gVisor.
func Goroutines() []string {
	buf := make([]byte, 8<<20)
	buf = buf[:runtime.Stack(buf, true)]
	var own []string
	for g := range strings.SplitSeq(string(buf), "\n\n") {
		if (strings.Contains(g, "sheaf/netstack") || strings.Contains(g, "gvisor.dev")) &&
			!strings.Contains(g, "testing.tRunner") {
			own = append(own, g)
		}
	}
	return own
}
