package beat

import "time"

// This file serves replay, whose captures may begin midway through a connection, and have the answers to all pings.

// Continues reports whether b is a sequence of whole units for a host that has sent the given login. If the login has a
// protocol inside WebSocket, b must have a unit of that protocol. Both slices are borrowed for the call.
func Continues(isClient bool, login, b []byte) bool {
	f := newFramer(isClient)
	for len(login) > 0 {
		n, _ := f.advance(login)
		login = login[n:]
	}

	lacksInner := f.dialect(inner) != nil
	isNested := lacksInner
	for len(b) > 0 {
		n, e := f.advance(b)
		b = b[n:]
		lacksInner = lacksInner && e.layer != inner
	}
	return f.hasRoom(outer) && !lacksInner && (!isNested || f.hasRoom(inner))
}

// StandIn gives the host a captured beat in the place of those that the gateway has repeated. If the beat is a ping, its
// answer is then removed. The beat is borrowed for the call.
func (c *Conn) StandIn(now time.Duration, beat []byte) {
	for l := range Layers {
		c.echoes[l].asked = ledger{}
		c.echoes[l].isStalled = false
	}
	for len(beat) > 0 {
		beat = beat[c.ToHost(now, beat):]
	}
	for l := range Layers {
		e := &c.echoes[l]
		if len(e.asked.runs) > 0 {
			e.asked.runs[0].isOwn = true
			e.askedAt = now
		}
	}
}

// A Warmup finds the beats that cross only because a Conn has not seen the connection's earlier ones.
//
// A Conn needs two beats to learn a pace, and three if they are barriers. Five minutes may not have that many. The host's
// first beat is therefore assumed to be regular, and its second too if the link has enough beats to pay for a heartbeat.
type Warmup struct {
	conn   *Conn
	layers [Layers]warmupLayer
}

type warmupLayer struct {
	beats     int
	hadPace   bool
	isAssumed bool // isAssumed is set while a pace is assumed that the Conn has yet to learn.

	// These fields describe the source before the host's latest bytes.
	beatAt               time.Duration
	mustCross, isWorthIt bool
}

// NewWarmup returns the Warmup of a Conn that has been given a made-up login.
func NewWarmup(c *Conn) *Warmup {
	c.sources[outer].hasSent = false // The real login was confirmed long ago.
	return &Warmup{conn: c}
}

// IsAssuming reports whether the gateways are taken to repeat beats whose pace is not known yet.
func (w *Warmup) IsAssuming() bool { return w.layers[outer].isAssumed || w.layers[inner].isAssumed }

// Prepare is called before each call of [Conn.FromHost].
func (w *Warmup) Prepare(now time.Duration) {
	c := w.conn
	for l := range Layers {
		s, layer := &c.sources[l], &w.layers[l]
		d := c.dialect(l)
		layer.beatAt = s.beatAt
		layer.hadPace = layer.hadPace || s.pace != 0
		isNeeded := c.mayHushHeartbeats(l) || c.isMidMessage(&c.sent)
		layer.mustCross = d == nil || s.crossed.hasHosts() || (d.isBarrier && s.hasSent) || isNeeded
		layer.isWorthIt = s.isWorthIt(now, c.load, c.gateway.Heartbeat())
	}
}

// Excuses takes the bytes that FromHost has returned with the outcome Crosses. It reports whether they are a beat that
// a Conn with the connection's history would have taken out. The Conn then expects no answer to it.
func (w *Warmup) Excuses(cross []byte) bool {
	c := w.conn
	for l := range Layers {
		s, layer := &c.sources[l], &w.layers[l]
		if s.beatAt == layer.beatAt {
			continue
		}

		isAlone := len(cross) == s.size && s.size <= maxBeat && c.sent.hasRoom(l)
		mayHaveData := c.meaningOf(&c.sentPayloads, l) != meaningless
		if layer.excuses(isAlone && !mayHaveData && !layer.mustCross, s.pace != 0) {
			s.crossed = ledger{}
			return true
		}
	}
	return false
}

// excuses counts a beat that has crossed, and reports whether that is due to the missing history.
func (l *warmupLayer) excuses(isRemovable, hasPace bool) bool {
	l.beats++
	mayBeRegular := l.beats == 1 || (l.beats == 2 && l.isWorthIt)
	l.isAssumed = mayBeRegular && !hasPace && (isRemovable || l.isAssumed)
	return isRemovable && !l.hadPace && (mayBeRegular || hasPace)
}
