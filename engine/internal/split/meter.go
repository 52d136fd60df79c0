package split

import (
	"time"

	"sheaf/engine/status"
	"sheaf/internal/split/keepalive"
)

// A direction is seen from the link: this end's host sends, and receives.
type direction uint8

const sent, received direction = 0, 1

// These sizes are those of TCP with timestamps over IPv4, in bytes.
const (
	segmentHeader = 40 // A stream's segments have this header too, so the lane has counted it.
	plainHeader   = 52
	plainPing     = plainHeader + 2
	// delayedAck is the longest that a host waits for data on which its ACK can ride.
	delayedAck = 200 * time.Millisecond
)

// A meter estimates what a connection would have cost without sheaf, beyond the segments that the
// lane counts. It errs on the low side: it assumes IPv4, no loss, and few segments.
type meter struct {
	last   direction
	lastAt time.Duration // lastAt is 0 before the first data.
}

func avoid(c *status.SplitCounters, d direction, bytes uint64) {
	if d == sent {
		c.AvoidedSent += bytes
	} else {
		c.AvoidedReceived += bytes
	}
}

// fromClient returns the direction in which the client sends.
func fromClient(side keepalive.Host) direction {
	if side == keepalive.Client {
		return sent
	}
	return received
}

// open counts the client's ACK that completes the handshake.
func (m *meter) open(c *status.SplitCounters, side keepalive.Host) {
	avoid(c, fromClient(side), plainHeader)
}

// data counts bytes that the host has sent or been given, and the ACK of the bytes before them
// unless it could have ridden on these.
func (m *meter) data(c *status.SplitCounters, now time.Duration, d direction) {
	if m.lastAt > 0 && now-m.lastAt > delayedAck {
		avoid(c, 1-m.last, plainHeader)
	}
	avoid(c, d, plainHeader-segmentHeader)
	m.last, m.lastAt = d, now
}

// join counts the header of bytes that share a segment with earlier ones.
func (m *meter) join(c *status.SplitCounters, joined bool) {
	if joined {
		c.AvoidedSent += segmentHeader
	}
}

// ping counts a PINGREQ, its answer and the ACK of that.
func (m *meter) ping(c *status.SplitCounters, side keepalive.Host) {
	if side == keepalive.Client {
		c.PingsAnswered++
	} else {
		c.PingsSent++
	}
	avoid(c, fromClient(side), plainPing+plainHeader)
	avoid(c, 1-fromClient(side), plainPing)
}
