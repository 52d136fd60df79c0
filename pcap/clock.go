package pcap

import "time"

// A Clock turns the timestamps of a capture into the times at which a replay
// sends its packets. Its zero value is ready for use.
//
// Timestamps in a capture can go backwards, when several interfaces or receive queues are merged or the system
// clock is set. A packet that is older than an earlier one is due at the same time as that one.
type Clock struct {
	first time.Time
	due   time.Duration
}

// At returns when the packet with capture time t is due, relative to the first packet. The result never decreases.
// A packet without a timestamp (a zero t) is due at the same time as the previous packet.
func (c *Clock) At(t time.Time) time.Duration {
	switch {
	case t.IsZero():
		return c.due
	case c.first.IsZero():
		c.first = t
	}
	c.due = max(c.due, t.Sub(c.first))
	return c.due
}
