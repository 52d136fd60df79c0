package stack

import (
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"

	"sheaf/internal/base/timerwheel"
)

// timerPrecision gives the shortest retransmission timeout, 200 ms, a granularity of 64 ms. That is within
// the 100 ms that RFC 6298 section 4 favours.
const timerPrecision = 3

// A clock runs gVisor's timers on a wheel. gVisor does not stop a retransmission timer when the ACK
// arrives, so each message would otherwise wake the process again for nothing.
type clock struct {
	tcpip.Clock
	timers *timerwheel.Wheel
	latest atomic.Int64 // latest is the last result of NowMonotonic, in nanoseconds.
}

func newClock() *clock {
	return &clock{Clock: tcpip.NewStdClock(), timers: timerwheel.New(timerPrecision)}
}

// NowMonotonic implements tcpip.Clock, and never returns the same time twice. If two segments were sent at the same
// time, gVisor's RACK takes the acknowledgement of the first as a sign that the second is lost, which is the reverse of
// RFC 8985 section 6.2. With a coarse clock, it would then send parts of each burst twice.
func (c *clock) NowMonotonic() tcpip.MonotonicTime {
	var zero tcpip.MonotonicTime
	now := int64(c.Clock.NowMonotonic().Sub(zero))
	for {
		latest := c.latest.Load()
		next := max(now, latest+1)
		if c.latest.CompareAndSwap(latest, next) {
			return zero.Add(time.Duration(next))
		}
	}
}

// AfterFunc implements tcpip.Clock.
func (c *clock) AfterFunc(d time.Duration, f func()) tcpip.Timer { return c.timers.AfterFunc(d, f) }
