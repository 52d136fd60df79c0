package stream

import (
	"testing"
	"time"
)

// A transfer must get its credit at once, while slow streams should share a frame for theirs.
func TestOnlyASlowStreamsCreditWaits(t *testing.T) {
	for _, c := range []struct{ lasted, want time.Duration }{
		{slowHalfWindow - 1, 0},
		{slowHalfWindow, creditWait},
	} {
		p := newPair(t)
		client, server := p.connect(1)
		useHalf := func(at time.Duration) {
			p.settle()
			client.Write(p.now, make([]byte, InitialWindow/2), prompt)
			p.settle()
			p.now = at
			server.Consume(p.now, InitialWindow/2)
		}

		useHalf(time.Minute)
		useHalf(time.Minute + c.lasted)
		if got := p.hub.Deadline() - p.now; got != c.want {
			t.Errorf("after half a window in %v, the credit waits for %v, want %v", c.lasted, got, c.want)
		}
	}
}
