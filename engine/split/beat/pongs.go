package beat

import "time"

// This file has the WebSocket pongs that answer nothing. RFC 6455 section 5.5.3 allows them as a heartbeat, and .NET
// sends them by default. They are the outer layer's beats until either host pings. After that, a repeated pong could be
// taken for the answer to a ping, so they cross.

// webSocketPongs has the rules for those pongs. It cuts no bytes.
var webSocketPongs = &dialect{}

// beatsArePongs reports whether a direction's beats in a layer are unsolicited pongs.
func (c *Conn) beatsArePongs(f *framer, l layer) bool {
	return f.cutters[l].dialect == webSocket && !c.hasPinged
}

// rules returns the dialect that describes a direction's beats in a layer, or nil.
func (c *Conn) rules(f *framer, l layer) *dialect {
	if c.beatsArePongs(f, l) {
		return webSocketPongs
	}
	return f.cutters[l].dialect
}

// classify returns an event of either direction with the kind that it has on this connection.
func (c *Conn) classify(now time.Duration, f *framer, e event) event {
	switch {
	case !c.beatsArePongs(f, e.layer):
	case e.kind == answer:
		e.kind = beat
	case e.kind == beat:
		c.beginPings(now)
	}
	return e
}

// beginPings forgets the pongs of both hosts at the connection's first ping. The other gateway does so when that ping
// passes it.
func (c *Conn) beginPings(now time.Duration) {
	c.hasPinged = true
	if s := &c.sources[outer]; s.size > 0 {
		*s = newSource(now)
		s.hasSent = true
	}
	c.echoes[outer] = echo{}
	c.sentPayloads = payloadWatch{}
	c.receivedPayloads = payloadWatch{}
}

// OffersPongs reports whether the hint offers to repeat the other host's pongs.
func (c *Conn) OffersPongs() bool {
	return c.beatsArePongs(&c.received, outer) && c.echoes[outer].size > 0
}
