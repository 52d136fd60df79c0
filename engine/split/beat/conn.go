package beat

import "time"

const (
	// maxBeat is the longest beat or answer that is put together from several writes, besides WebSocket's own.
	maxBeat = 40
	// minQuiet is the silence that sets a heartbeat apart from a message. Some STOMP hosts end each frame with an LF.
	minQuiet = 50 * time.Millisecond
)

// A Gateway is what a [Conn] needs to know about the link.
type Gateway interface {
	// Heartbeat returns the interval of the heartbeat between the gateways that a pace would cause. It is Never if that
	// heartbeat runs anyway, and 0 if the peer can repeat no further beats.
	Heartbeat() time.Duration
	// Vouches reports whether the gateway has no doubt that it reaches the other host, which beats at that interval.
	// It is also false while the rest of a blocked write waits, because no beat can be repeated inside a message.
	Vouches(now, interval time.Duration) bool
	// Crossed counts a beat of either host that crosses the link.
	Crossed(Reason)
}

// A Pulse describes the beats of one host in one layer.
type Pulse struct {
	Interval time.Duration // Interval is about the time between the beats while a gateway repeats them, or else 0.
	// Size is that of a beat, and AnswerSize that of its answer. AnswerSize is 0 for a heartbeat.
	Size, AnswerSize int
}

// An Outcome says why [Conn.FromHost] has stopped.
type Outcome uint8

const (
	// Passed means that the bytes held no beat of the host.
	Passed Outcome = iota
	// Crosses means that the bytes which must cross end with a beat.
	Crosses
	// Taken means that a beat has followed those bytes, and ends here. Insert has the answer to a ping.
	Taken
	// Removed means that the answer to a gateway's own ping has followed those bytes, and ends here.
	Removed
	// Broken means that such an answer cannot be found any more, and would confirm messages. The caller resets the connection.
	Broken
)

// A Result is what becomes of a host's bytes. Its slices may borrow from those bytes.
type Result struct {
	Cross   []byte // Cross has the bytes that must cross the link next.
	Rest    []byte // Rest has the bytes for which FromHost must be called again.
	Outcome Outcome
	Beat    Pulse // Beat describes a beat that was taken.
	// IsNeeded is set for a ping that crosses, and would do so at any pace. It is no part of the link's Load.
	IsNeeded bool
}

// A Conn follows one connection at one gateway.
type Conn struct {
	gateway Gateway
	load    *Load
	// sent is the direction from the host at this end, and received is the one towards it.
	sent, received framer
	sources        [Layers]source
	echoes         [Layers]echo
	peerFlags      [Layers]bool // peerFlags has the hintFlag of each layer in the other gateway's hint.
	messages       uint64
	messageAt      time.Duration // messageAt is when the last of those messages was given to the host.
	watch          heartbeatWatch

	sentPayloads, receivedPayloads payloadWatch
	hasPinged                      bool // hasPinged is set once either host has sent a WebSocket ping.

	withheld []byte // withheld is owned. It has the host's last bytes while they may be the start of a beat or an answer.
	owed     []byte // owed is owned. It has a beat or an answer that the host gets before any other bytes.
}

// New returns a Conn for a connection that has carried nothing yet. The caller adds the host's beats to the load.
func New(now time.Duration, isClient bool, g Gateway, load *Load) *Conn {
	c := &Conn{gateway: g, load: load, sent: newFramer(isClient), received: newFramer(!isClient)}
	for l := range Layers {
		c.sources[l] = newSource(now)
	}
	return c
}

// IsDone reports whether the Conn will never take out or insert anything again.
func (c *Conn) IsDone() bool {
	isLost := c.sent.cutters[outer].isLost() || c.received.cutters[outer].isLost()
	return isLost && !c.IsActive() && !c.awaitsAnswer() && len(c.withheld)+len(c.owed) == 0
}

// IsActive reports whether either gateway repeats beats.
func (c *Conn) IsActive() bool {
	return c.sources[outer].pace|c.sources[inner].pace|c.echoes[outer].pace|c.echoes[inner].pace != 0
}

// HostBeats reports whether the host at this end has sent a beat, or speaks MQTT, whose clients normally do.
func (c *Conn) HostBeats() bool {
	return c.sources[outer].size > 0 || c.sources[inner].size > 0 || c.innerDialect() == mqtt
}

// Pulses describes the beats of the host at this end, and those of the other host.
func (c *Conn) Pulses() (sent, received [Layers]Pulse) {
	for l := range Layers {
		sent[l] = c.sent.pulse(c.rules(&c.sent, l), c.sources[l].size, c.sources[l].pace)
		received[l] = c.received.pulse(c.rules(&c.received, l), c.echoes[l].size, c.echoes[l].pace)
	}
	return sent, received
}

// Interval returns about the shortest interval of the beats that this gateway repeats, or Never.
func (c *Conn) Interval() time.Duration {
	interval := Never
	for l := range Layers {
		if p := c.echoes[l].pace; p != 0 {
			interval = min(interval, p.interval())
		}
	}
	return interval
}

// MaxWait returns how long the host's next bytes may wait if all earlier ones have left, or Never. The other gateway
// cannot repeat a beat inside a message, so the rest of that message must arrive in the beat's place.
func (c *Conn) MaxWait() time.Duration {
	wait := Never
	isTorn := c.sent.seen > int64(len(c.withheld)) || c.isMidMessage(&c.sent)
	for l := range Layers {
		if p := c.sources[l].pace; p != 0 && isTorn {
			wait = min(wait, p.duration()/4)
		}
	}
	return wait
}

// dialect returns a layer's dialect if both directions are followed with it, or else nil.
func (c *Conn) dialect(l layer) *dialect {
	if d := c.sent.dialect(l); d == c.received.dialect(l) {
		return d
	}
	return nil
}

// innerDialect returns the dialect with which both hosts have begun inside WebSocket, or nil. One direction proves
// nothing, because an unknown protocol may begin like a known one.
func (c *Conn) innerDialect() *dialect {
	if d := c.sent.cutters[inner].dialect; d == c.received.cutters[inner].dialect {
		return d
	}
	return nil
}

// isMidMessage reports whether a direction has begun a message of several frames, in either layer, and has not ended it.
// The specifications allow a beat there, but most hosts send none, and some fail at one. Bunny takes it for a message's frame.
func (c *Conn) isMidMessage(f *framer) bool {
	isInnerKnown := f.dialect(inner) != nil && c.innerDialect() != nil
	isInnerUnfinished := isInnerKnown && (f.cutters[inner].isInside || f.cutters[inner].isMidMessage)
	return f.cutters[outer].isMidMessage || f.isFragment || isInnerUnfinished
}

func (c *Conn) awaitsAnswer() bool {
	return c.echoes[outer].asked.hasOwn() || c.echoes[inner].asked.hasOwn()
}

// FromHost takes bytes that the host has sent, up to the end of its next beat. It borrows b for the call.
func (c *Conn) FromHost(now time.Duration, b []byte) Result {
	if len(c.withheld) > 0 {
		return c.resume(now, b)
	}

	for n := 0; n < len(b); {
		size, e := c.sent.advance(b[n:])
		n += size
		start := int64(n) - e.size // It is negative if the unit's first bytes have crossed.
		switch r := c.judge(now, e, start >= 0); r.Outcome {
		case Crosses:
			r.Cross = b[:n]
			r.Rest = b[n:]
			return r
		case Taken, Removed:
			r.Cross = b[:start]
			r.Rest = b[n:]
			return r
		case Broken:
			return r
		}
	}
	return Result{Cross: c.withhold(now, b)}
}

// resume is FromHost for the bytes that follow the withheld ones.
func (c *Conn) resume(now time.Duration, b []byte) Result {
	n, e := c.sent.advance(b[:min(len(b), maxBeat)])
	unit := append(c.withheld, b[:n]...)
	c.withheld = nil

	r := c.judge(now, e, true)
	switch r.Outcome {
	case Broken:
		return r
	case Crosses:
		r.Cross = unit
	case Passed:
		r.Cross = c.withhold(now, unit)
	}
	r.Rest = b[n:]
	return r
}

// withhold keeps the end of b if that may be the start of something to take out, and returns the other bytes.
func (c *Conn) withhold(now time.Duration, b []byte) []byte {
	seen := c.sent.seen
	isWanted := c.sent.dialect(outer) != nil && (c.IsActive() || c.awaitsAnswer())
	switch {
	case seen >= maxBeat && !c.sent.isInControlFrame(): // A host that is slowly sending a long message is not overdue.
		c.hear(now)
	case isWanted && seen <= int64(len(b)):
		c.withheld = append(c.withheld, b[len(b)-int(seen):]...)
	}
	return b[:len(b)-len(c.withheld)]
}

// Release returns the bytes that FromHost has withheld. The caller uses it when the host has closed its side.
func (c *Conn) Release() []byte {
	b := c.withheld
	c.withheld = nil
	return b
}

// Excuse records that the gateway has not taken the host's bytes until now. That time is no silence of the host, and
// must not lead to a pace that the other host would not tolerate.
func (c *Conn) Excuse(now time.Duration) {
	for l := range Layers {
		c.sources[l].heardAt = now
	}
}

func (c *Conn) hear(now time.Duration) {
	for l := range Layers {
		c.sources[l].hear(now)
	}
}

// judge follows one of the host's events, and decides on its unit. isInHand is set if no byte of that has crossed.
func (c *Conn) judge(now time.Duration, e event, isInHand bool) Result {
	isRemovable := e.isWhole && isInHand
	e = c.classify(now, &c.sent, e)
	var r Result
	switch e.kind {
	case incomplete:
		return r
	case beat:
		r = c.judgeBeat(now, e, isRemovable)
	case answer:
		if c.echoes[e.layer].settle(now, e.token) && isRemovable {
			return Result{Outcome: Removed}
		}
	case last:
		r.Outcome = c.giveUp(e.layer)
	}

	if e.short.length > 0 {
		c.watchMessage(now, e.short)
	}
	if e.isWhole && (e.kind == beat || e.kind == answer) {
		c.sources[e.layer].hear(now)
	} else {
		c.hear(now)
		c.sources[outer].hasSent = true // Only that layer has barriers.
	}
	return r
}

// giveUp withdraws the paces that the other gateway cannot keep once it has lost a layer of the host's bytes.
func (c *Conn) giveUp(l layer) Outcome {
	c.sources[inner].pace = 0
	c.sources[l].pace = 0
	if c.sent.cutters[l].dialect == nats && c.echoes[l].asked.hasOwn() {
		return Broken
	}
	return Passed
}

// judgeBeat decides whether one of the host's beats crosses.
func (c *Conn) judgeBeat(now time.Duration, e event, isRemovable bool) Result {
	s := &c.sources[e.layer]
	d := c.rules(&c.sent, e.layer)
	isPing := d.hasPings()
	quiet := s.hear(now)
	c.followPayload(e)
	if !isPing && quiet < minQuiet {
		return Result{}
	}

	// A connection's first ping follows its login, which says nothing about the later ones.
	isBarrier := d.isBarrier && s.hasSent && s.size > 0
	// The other gateway repeats no beat inside a message, so the host's own must cross there.
	isMidMessage := c.isMidMessage(&c.sent)
	isNeeded := isBarrier || isMidMessage || c.payloadMustCross(e.layer) || c.mustStayReal(e.layer)

	silence, isNeedless := c.followBeat(now, e)
	// An answer must go in at once, between two of the other host's messages.
	canAnswer := !c.peerFlags[e.layer] && c.received.hasRoom(e.layer) && !c.isMidMessage(&c.received) && len(c.owed) == 0
	if !isNeedless || !isRemovable || isMidMessage || (isPing && !canAnswer) || !c.gateway.Vouches(now, silence) {
		if isPing {
			s.crossed.add(e.token, false)
		}
		c.countSent(now, e.layer, isBarrier || isMidMessage)
		return Result{Outcome: Crosses, IsNeeded: isNeeded}
	}

	if isPing {
		c.owed = c.received.appendAnswer(c.owed, e.layer, e.token)
		s.answeredAt = now
	}
	return Result{Outcome: Taken, Beat: c.sent.pulse(d, s.size, s.pace)}
}

// followPayload takes the payload of one of the host's beats. If the payloads turn out to carry data, the other gateway
// must stop repeating an old one. A single payload between empty ones leaves the pace alone.
func (c *Conn) followPayload(e event) {
	if e.layer != outer {
		return
	}

	w := &c.sentPayloads
	hadPayload := c.hasOwnPayload(outer)
	isCleared := w.meaning == meaningless && e.token == ""
	w.follow(e.token)
	if hadPayload && (isCleared || c.payloadMustCross(outer)) {
		c.sources[outer].pace = 0
	}
}

// followBeat adapts the pace to one of the host's beats. It returns the silence that the host has kept, and reports
// whether the other gateway's beats make this one needless.
func (c *Conn) followBeat(now time.Duration, e event) (silence time.Duration, isNeedless bool) {
	s := &c.sources[e.layer]
	if c.dialect(e.layer) == nil {
		s.pace = 0
		return 0, false
	}

	d := c.rules(&c.sent, e.layer)
	isSignOfLife := s.isSignOfLife(now, d)
	isWorthIt := s.isWorthIt(now, c.load, c.gateway.Heartbeat())
	// The pace of a barrier follows its timer, whatever answers the host has sent in between.
	if isSignOfLife && d.isBarrier {
		s.silence = now - s.beatAt
	}
	silence = s.record(now, int(min(e.size, maxControlFrame)), c.load)
	if !isWorthIt || c.mustStayReal(e.layer) {
		s.pace = 0
		return silence, false
	}

	return silence, isSignOfLife && e.isWhole && !c.payloadMustCross(e.layer) && s.covers(silence)
}

// mustStayReal reports whether a layer's beats are WebSocket pings or pongs that the other gateway cannot repeat.
func (c *Conn) mustStayReal(l layer) bool {
	if c.beatsArePongs(&c.sent, l) {
		return !c.peerFlags[l]
	}
	return c.mayHushHeartbeats(l)
}

// mayHushHeartbeats reports whether a layer's pings are those of WebSocket around a protocol with heartbeats.
func (c *Conn) mayHushHeartbeats(l layer) bool {
	return c.sent.cutters[l].dialect == webSocket && c.carriesHeartbeats()
}

// Deadline returns when Tick must be called, or Never.
func (c *Conn) Deadline() time.Duration {
	at := Never
	for l := range Layers {
		at = min(at, c.echoes[l].dueAt(), c.echoes[l].stallsAt(), c.skippedAt(l), c.sources[l].overdueAt(c.rules(&c.sent, l)))
	}
	return at
}

// skippedAt returns when the gateway forgets its unanswered pings, or Never. Only a WebSocket host may skip a ping.
func (c *Conn) skippedAt(l layer) time.Duration {
	if c.dialect(l) != webSocket {
		return Never
	}
	return c.echoes[l].merging.skippedAt(&c.echoes[l].asked)
}

// Tick runs the timers. It reports whether the hint now has news that must not wait for a frame.
func (c *Conn) Tick(now time.Duration) (isUrgent bool) {
	for l := range Layers {
		s, e := &c.sources[l], &c.echoes[l]
		if now >= e.dueAt() {
			e.isDue = true
		}
		if now >= s.overdueAt(c.rules(&c.sent, l)) {
			s.pace = 0
			isUrgent = true
		}
		if now >= c.skippedAt(l) {
			e.asked = ledger{}
			e.isStalled = false
		}
		if now >= e.stallsAt() {
			e.isStalled = true
			isUrgent = true
		}
	}
	return isUrgent
}
