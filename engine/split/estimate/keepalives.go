package estimate

import (
	"time"

	"sheaf/engine/split/beat"
	"sheaf/tunnel"
)

// This file counts the keepalives other than MQTT's pings over TCP.

// beats returns the cost of n beats in a direction, with their answers and ACKs, but without TLS.
func (c *Conn) beats(d tunnel.Direction, n int, p beat.Pulse) Volume {
	if p.AnswerSize == 0 {
		return toward(d, n*(c.headers+p.Size), n*c.headers)
	}
	return toward(d, n*(2*c.headers+p.Size), n*(c.headers+p.AnswerSize))
}

// records returns what TLS adds to n beats and their answers.
func (c *Conn) records(d tunnel.Direction, n int, p beat.Pulse) Volume {
	return toward(d, n*c.record, n*c.record*min(p.AnswerSize, 1))
}

// Beat counts a beat of the local host that stays off the link.
func (c *Conn) Beat(p beat.Pulse) {
	c.count(c.beats(tunnel.Sent, 1, p))
	c.count(c.records(tunnel.Sent, 1, p))
}

// AssumeBeats guesses how often the host that sends in direction d has beaten up to now. The beats stay off the link, so
// the gateway at the other end knows only their pace. It must be called before each write or beat is counted.
func (c *Conn) AssumeBeats(now time.Duration, d tunnel.Direction, pulses [beat.Layers]beat.Pulse) {
	for layer, p := range pulses {
		n := c.hosts[d].takeDueBeats(now, layer, p)
		if n == 0 {
			continue
		}

		cost := c.beats(d, n, p)
		if d == tunnel.Sent {
			// The host is local, and Beat counts its real beats. This gateway only repeats the peer's guess,
			// to know when a statement must correct that guess.
			c.tally.mirror.guess(now, cost)
		} else {
			c.guess(now, cost)
			// Only a gateway that terminates TLS knows what the records add, so it counts them for both hosts.
			c.count(c.records(d, n, p))
		}
	}
}

// takeDueBeats returns how many beats in a layer have become due since the last call. A host is taken to beat
// whenever it has neither written nor beaten for the pulse's interval.
func (h *host) takeDueBeats(now time.Duration, layer int, p beat.Pulse) int {
	if p.Interval == 0 || p.Size == 0 {
		return 0
	}
	silentSince := max(h.wroteAt, h.beatAt[layer])
	silence := now - silentSince
	if silence < p.Interval {
		return 0
	}

	n := silence / p.Interval
	h.beatAt[layer] = silentSince + n*p.Interval
	return int(n)
}

// TCPKeepalive counts a TCP keepalive of the local host, which the gateway has answered.
func (c *Conn) TCPKeepalive() { c.count(toward(tunnel.Sent, c.headers, c.headers)) }
