package record

import (
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/faketime"
)

// perPacket is the time that each packet takes on the link and in its hosts.
// It is about the gap between two copies of a message that mosquitto sends on current hardware.
const perPacket = 10 * time.Microsecond

// A clock is the virtual clock of the two stacks and of the capture.
// It advances only with each packet and when a workload moves it, so processing takes no time.
type clock struct {
	*faketime.ManualClock
	ahead atomic.Int64 // ahead is the total time of all packets, which is added to the manual clock.
}

// newClock returns a clock that is set to the start of 2026, so that the timestamps in
// captures and messages are realistic.
func newClock() *clock {
	c := &clock{ManualClock: faketime.NewManualClock()}
	c.until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	return c
}

// Now implements tcpip.Clock.
func (c *clock) Now() time.Time {
	return c.ManualClock.Now().Add(time.Duration(c.ahead.Load()))
}

// NowMonotonic implements tcpip.Clock.
func (c *clock) NowMonotonic() tcpip.MonotonicTime {
	return c.ManualClock.NowMonotonic().Add(time.Duration(c.ahead.Load()))
}

// tick advances the clock by perPacket, and returns the new time.
// It fires no timers, because the packet's sender may hold locks that they need.
func (c *clock) tick() time.Time {
	c.ahead.Add(int64(perPacket))
	return c.Now()
}

// until advances the clock to the given time, unless that has passed. It fires the timers that expire meanwhile.
func (c *clock) until(at time.Time) {
	if d := at.Sub(c.Now()); d > 0 {
		c.Advance(d)
	}
}
