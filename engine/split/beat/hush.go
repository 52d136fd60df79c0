package beat

import "time"

// This file finds the hosts that a repeated WebSocket ping could hush. RabbitMQ sends a heartbeat only if it has written
// nothing for a while, and its pongs count. The other host gets no pong for a repeated ping, and would hear nothing.

const (
	// maxHeartbeat is the longest message of an unknown protocol that may be its heartbeat.
	maxHeartbeat = 64
	// replyTime is how soon after a message a host's own counts as a reply, and therefore as no heartbeat.
	replyTime = 100 * time.Millisecond
	// hushPings is for how many of the other host's pings a suspected heartbeat counts. Real pongs hush some too.
	hushPings = 4
)

// A shortMessage describes a WebSocket message that may be the heartbeat of an unknown or compressed protocol.
type shortMessage struct {
	length    int // length is 0 for any other message.
	checksum  uint32
	isOneByte bool // isOneByte is set if a single byte is all that the message holds, as with STOMP's heartbeat.
}

// A heartbeatWatch looks for the heartbeats of a host whose protocol is not followed. A heartbeat is a single byte, or
// a short message that the host repeats. The zero value has seen none.
type heartbeatWatch struct {
	last   shortMessage
	lastAt time.Duration
	// since is when the first of the messages came that make up the latest suspicion, or 0.
	since time.Duration
}

// follow takes a short message that the host has sent unasked.
func (w *heartbeatWatch) follow(now time.Duration, m shortMessage) {
	switch {
	case m.isOneByte:
		w.since = now
	case m == w.last:
		w.since = w.lastAt
	}
	w.last = m
	w.lastAt = now
}

// suspects reports whether the host seems to send heartbeats that pings at the pace could hush.
func (w *heartbeatWatch) suspects(now time.Duration, p pace) bool {
	return w.since != 0 && p != 0 && now-w.since <= hushPings*p.interval()
}

// carriesHeartbeats reports whether the handshakes allow heartbeats inside WebSocket. Both gateways know that.
func (c *Conn) carriesHeartbeats() bool {
	switch d := c.innerDialect(); d {
	case nil:
		return c.sent.cutters[outer].announcesBeats || c.received.cutters[outer].announcesBeats
	case stomp:
		return c.sent.cutters[inner].announcesBeats && c.received.cutters[inner].announcesBeats
	default:
		return !d.hasPings()
	}
}

// mayHush reports whether repeated WebSocket pings could keep the host from sending heartbeats.
func (c *Conn) mayHush(now time.Duration) bool {
	return c.carriesHeartbeats() || c.watch.suspects(now, c.echoes[outer].pace)
}

// watchMessage follows a short message of the host, and asks for real pings if it seems to be a heartbeat.
func (c *Conn) watchMessage(now time.Duration, m shortMessage) {
	ignoresPongs := c.sent.cutters[outer].ignoresPongs || c.received.cutters[outer].ignoresPongs
	if ignoresPongs || now-c.messageAt < replyTime {
		return
	}

	c.watch.follow(now, m)
	if e := &c.echoes[outer]; e.supply == repeating && c.watch.suspects(now, e.pace) {
		e.supply = handingOver
	}
}
