package beat

import (
	"time"

	"sheaf/internal/base/wsframe"
)

// This file has the direction towards the host: the other host's bytes, and the beats and answers between them.

// ToHost takes bytes from the link, and returns how many of them the host gets now. That is fewer than len(b) if a
// beat may be due in between, and 0 if one has just become due. Call Insert first. It borrows b for the call.
func (c *Conn) ToHost(now time.Duration, b []byte) (n int) {
	for n < len(b) {
		if c.bringsPingForward(now, b[n]) {
			c.echoes[outer].isDue = true
			break
		}
		size, e := c.received.advance(b[n:])
		n += size
		e = c.classify(now, &c.received, e)
		switch e.kind {
		case answer:
			c.sources[e.layer].crossed.settle(e.token)
			c.sources[e.layer].answeredAt = now
		case beat:
			c.passBeat(now, e)
		case message, last:
			c.passMessage(now)
		}
		if c.HasDueBeat() {
			break
		}
	}
	return n
}

// bringsPingForward reports whether the next byte begins a fragmented message, before which the host gets its next ping.
// No ping is repeated inside that message, and the other gateway may just have taken one out.
func (c *Conn) bringsPingForward(now time.Duration, next byte) bool {
	e := &c.echoes[outer]
	isFragment := next&wsframe.FlagFin == 0 && c.dialect(outer) == webSocket && c.received.hasRoom(outer)
	return isFragment && e.dueAt() != Never && now-e.givenAt >= minPace.duration() && !c.isMidMessage(&c.received)
}

// Messages returns a number that grows with each unit for the host, except with beats and answers.
func (c *Conn) Messages() uint64 { return c.messages }

// passMessage follows any other unit than a beat or an answer on its way to the host.
func (c *Conn) passMessage(now time.Duration) {
	c.messages++
	c.messageAt = now
	c.echoes[outer].merging.message()
	c.echoes[outer].followsMessage = true
	for l := range Layers {
		if c.mayLackBeats(l) && c.isMidMessage(&c.received) {
			c.echoes[l].gave(now)
		}
	}
}

// mayLackBeats reports whether the other gateway may take out a layer's heartbeats inside a message. A message that
// pauses for a whole pace then gets a beat between its frames after all, because the host would otherwise time out.
func (c *Conn) mayLackBeats(l layer) bool { return c.received.hasHeartbeats(l) && !c.peerFlags[l] }

// passBeat follows a real beat on its way to the host.
func (c *Conn) passBeat(now time.Duration, e event) {
	echo := &c.echoes[e.layer]
	if e.layer == outer {
		c.receivedPayloads.follow(e.token)
	}
	if c.meaningOf(&c.receivedPayloads, e.layer) == meaningless {
		echo.token = e.token
	}

	switch d := c.rules(&c.received, e.layer); {
	case d == webSocket:
		c.passPing(now, e.token)
	case d.hasPings():
		echo.asked.add(e.token, false)
	}
	if e.isWhole {
		echo.gave(now)
		echo.size = int(e.size)
		echo.opcode = c.received.frame.first & wsframe.MaskOpcode
		c.countReceived(now, e.layer)
	}
}

// passPing decides at a real WebSocket ping whether the host gets repeated ones after it.
func (c *Conn) passPing(now time.Duration, token string) {
	e := &c.echoes[outer]
	e.asked.addAhead(token, e.merging.inARow)
	e.merging.ping(now)
	e.slowness.ping()

	switch {
	case e.supply == realForGood:
	case c.isMidMessage(&c.received), c.mayHush(now), e.slowness.isSlow():
		e.supply = realForNow
	default:
		e.supply = repeating
	}
}

// HasDueBeat reports whether a beat waits for Insert. That can also begin when the host answers a ping.
func (c *Conn) HasDueBeat() bool { return c.mayInsert(outer) || c.mayInsert(inner) }

// mayInsert reports whether a beat of the layer is due, and can go in now.
func (c *Conn) mayInsert(l layer) bool {
	e := &c.echoes[l]
	isDue := e.isDue && e.pace != 0 && e.repeats()
	asksAgain := e.merging.mustAskAgain(&e.asked, e.token) && c.dialect(l) == webSocket
	switch {
	case !isDue && !asksAgain, !c.received.hasRoom(l):
		return false
	case c.isMidMessage(&c.received) && !c.mayLackBeats(l):
		return false
	case asksAgain, c.received.hasHeartbeats(l):
		return true
	}
	// The answer to a ping must be found again. A WebSocket host may answer only its latest ping, so no other ping may
	// follow an unanswered real one. The other host's pings cross meanwhile.
	return c.dialect(l) != nil && !e.asked.hasHosts()
}

// Insert copies to b what the host must get before further bytes from the link. It also reports whether that begins
// with a new beat. Beats are only repeated while the other gateway is known to be alive.
func (c *Conn) Insert(now time.Duration, b []byte, alive bool) (n int, isBeat bool) {
	for l := range Layers {
		if alive && len(c.owed) == 0 && c.mayInsert(l) {
			c.repeat(now, l)
			isBeat = true
		}
	}

	n = copy(b, c.owed)
	c.owed = append(c.owed[:0], c.owed[n:]...)
	return n, isBeat
}

// repeat makes a beat the next thing that the host gets.
func (c *Conn) repeat(now time.Duration, l layer) {
	e := &c.echoes[l]
	d := c.rules(&c.received, l)
	c.owed = c.received.appendBeat(c.owed, d, e.opcode, e.token)
	e.gave(now)
	c.load.addReceived(now)
	if d.hasPings() {
		e.ask(now)
	}
}
