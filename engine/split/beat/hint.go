package beat

import "time"

// hintFlag stands beside the pace in a layer's byte of the hint. In a layer with pings, it asks for the other host's real
// pings. In a layer with heartbeats, it promises that none is taken out inside a message. While WebSocket's beats are
// pongs, it offers to repeat those. In an inner layer that is not followed, it offers to repeat the outer layer's payloads.
const hintFlag = 0x80

// Hint returns the hint for the other gateway, which has a byte for each layer. It must not leave after bytes that
// FromHost has returned since it changed.
func (c *Conn) Hint() (hint uint16) {
	for l := range Layers {
		half := uint16(c.sources[l].pace)
		if c.hasFlag(l) {
			half |= hintFlag
		}
		hint |= half << (8 * l)
	}
	return hint
}

func (c *Conn) hasFlag(l layer) bool {
	switch {
	case l == inner && c.offersPayloads():
		return true
	case c.beatsArePongs(&c.received, l):
		return c.OffersPongs()
	case c.sent.hasHeartbeats(l):
		return c.sources[l].pace != 0
	}
	return c.echoes[l].wantsRealPings()
}

// SetHint takes the other gateway's hint.
func (c *Conn) SetHint(now time.Duration, hint uint16) {
	for l := range Layers {
		half := uint8(hint >> (8 * l))
		c.echoes[l].setPace(now, pace(half)&maxPace)
		c.peerFlags[l] = half&hintFlag != 0
	}
}
