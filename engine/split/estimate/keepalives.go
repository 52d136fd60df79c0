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

// AssumeBeats makes the guess about the beats in a direction up to now. Both gateways know only their pace, and take
// the host to beat whenever it has been silent for its interval. It must be called before each write or beat is counted.
func (c *Conn) AssumeBeats(now time.Duration, d tunnel.Direction, pulses [beat.Layers]beat.Pulse) {
	h := &c.hosts[d]
	for l, p := range pulses {
		silentSince := max(h.wroteAt, h.beatAt[l])
		if p.Interval == 0 || p.Size == 0 || now < silentSince+p.Interval {
			continue
		}
		n := (now - silentSince) / p.Interval
		h.beatAt[l] = silentSince + n*p.Interval
		if d == tunnel.Sent {
			c.tally.mirror.guess(now, c.beats(d, int(n), p))
			continue
		}
		c.guess(now, c.beats(d, int(n), p))
		c.count(c.records(d, int(n), p))
	}
}

// TCPKeepalive counts a TCP keepalive of the local host, which the gateway has answered.
func (c *Conn) TCPKeepalive() { c.count(toward(tunnel.Sent, c.headers, c.headers)) }
