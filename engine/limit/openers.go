package limit

import (
	"time"

	"sheaf/parsers"
)

// A side is one end of the tunnel.
type side int

const (
	thisSide side = iota
	peerSide
	numSides
)

// openers remembers which side has sent the first datagram of each UDP flow. Each side has its own set, so that it
// cannot displace the flows of the other.
type openers [numSides]flowSet

// find returns the side that has opened a flow, and keeps that flow alive.
func (o *openers) find(now time.Duration, key parsers.FlowKey) (opener side, isKnown bool) {
	for s := range numSides {
		o[s].expire(now)
		if o[s].touch(now, key) {
			return s, true
		}
	}
	return 0, false
}

// record notes a datagram from one side, and returns the side that has opened its flow.
func (o *openers) record(now time.Duration, key parsers.FlowKey, sender side) side {
	if opener, isKnown := o.find(now, key); isKnown {
		return opener
	}
	o[sender].add(now, key)
	return sender
}
