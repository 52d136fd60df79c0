package beat

import "time"

// A Reason says why a keepalive has crossed the link.
type Reason uint8

// These are the reasons.
const (
	First       Reason = iota // The gateways were still learning the host's pace or payloads.
	Rare                      // The gateways' heartbeat would cost more.
	Payload                   // A program may read the payload.
	Messages                  // The keepalive may confirm messages, or lies inside one.
	Receiver                  // The other host is slow to answer, or repeated pings could hush its heartbeats.
	Compression               // WebSocket's compression hides the keepalive. A [Conn] does not count these.
	TLS                       // The hosts' TLS hides the keepalive. A [Conn] does not count these either.
	Other
	// Reasons is the number of reasons.
	Reasons
)

// firstBeats is how many beats may have to cross until the pace is known.
const firstBeats = 3

// A trail follows the beats of one host and layer that cross. The zero value has seen none.
type trail struct {
	lastAt time.Duration
	load   int64 // load is that of the last crossing.
	count  uint8 // count stops at firstBeats.
}

// A crossing has what both gateways can see of a beat that crosses. No hint carries the reason, so each finds it from this.
type crossing struct {
	payload     meaning
	load        int64 // load is what the link's Load has counted so far for the hosts at the beat's end.
	hasPace     bool
	isByMessage bool // isByMessage is set for a barrier after a message, and for a beat inside one.
	isAskedFor  bool // isAskedFor is set if the other host must get the real pings.
}

// explain records a beat that crosses, and returns the reason. The heartbeat is that of [Gateway].
func (t *trail) explain(now, heartbeat time.Duration, x crossing) Reason {
	// The beats of all hosts pay for the heartbeat together. The Load may have left out this host's last one.
	period := usage{}.extend(max(x.load-t.load, exchangeCost), now-t.lastAt)
	isRare := t.count > 0 && !x.hasPace && heartbeat > 0 && !period.pays(heartbeat, startMargin)
	isFirst := t.count < firstBeats
	t.lastAt = now
	t.load = x.load
	t.count = min(t.count+1, firstBeats)

	switch {
	case x.payload == meaningful:
		return Payload
	case x.isAskedFor:
		return Receiver
	case x.isByMessage:
		return Messages
	case x.payload == undecided:
		return First
	case isRare:
		return Rare
	case isFirst:
		return First
	}
	return Other
}

// countSent counts a beat of the host at this end that crosses.
func (c *Conn) countSent(now time.Duration, l layer, isByMessage bool) {
	s := &c.sources[l]
	c.gateway.Crossed(s.trail.explain(now, c.gateway.Heartbeat(), crossing{
		payload:     c.meaningOf(&c.sentPayloads, l),
		load:        c.load.sent.cost,
		hasPace:     s.pace != 0,
		isByMessage: isByMessage,
		isAskedFor:  c.rules(&c.sent, l).hasPings() && (c.peerFlags[l] || c.mustStayReal(l)),
	}))
}

// countReceived counts a beat of the other host.
func (c *Conn) countReceived(now time.Duration, l layer) {
	e, d := &c.echoes[l], c.rules(&c.received, l)
	if !d.hasPings() && now-c.messageAt < minQuiet {
		return
	}

	isBarrier := d.isBarrier && e.trail.count > 0 && e.followsMessage
	e.followsMessage = false
	why := e.trail.explain(now, c.gateway.Heartbeat(), crossing{
		payload:     c.meaningOf(&c.receivedPayloads, l),
		load:        c.load.received.cost,
		hasPace:     e.pace != 0,
		isByMessage: isBarrier || c.isMidMessage(&c.received),
		isAskedFor:  d.hasPings() && e.wantsRealPings() && !c.isMidMessage(&c.received),
	})
	c.gateway.Crossed(why)
	if why != Payload && why != Messages && why != Receiver { // Those beats would cross at any pace.
		c.load.addReceived(now)
	}
}

// IsCompressed reports whether a WebSocket extension hides the protocol inside.
func (c *Conn) IsCompressed() bool { return c.sent.isCompressed || c.received.isCompressed }
