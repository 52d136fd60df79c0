package splitmodel

import (
	"time"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/conncore"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

// The gateways' Repeaters follow a connection by the capture's clock. Each sees the other host's bytes and the peer's
// hint at once, because a captured answer cannot wait for its ping to cross. They run no timers between the hosts' writes.

// loginAge is how long before its first captured bytes a connection is taken to have logged in. A heartbeat that directly
// followed the login would count as a part of it.
const loginAge = time.Second

// A beater is one gateway's part in keeping a connection's beats off the link.
type beater struct {
	*conncore.Repeater
	warmup *beat.Warmup // warmup is nil unless the login was made up.
	host   *host
	peer   *beater

	hint     uint16
	owesHint bool // owesHint is set if the host's stream has not been given the hint.
	isUrgent bool // isUrgent is set if that hint needs a frame of its own.
}

// A beater is the [conncore.BeatStream] of its Repeater, because an idle connection of the model has no stream.

func (b *beater) Hint() uint16                          { return b.peer.hint }
func (b *beater) Hasten(time.Duration, stream.Delivery) { b.isUrgent = true }
func (b *beater) PeerClosed() bool                      { return b.host.stream != nil && b.host.stream.PeerClosed() }

func (b *beater) SetHint(hint uint16) {
	b.hint = hint
	b.owesHint = true
}

func (b *beater) Written() int64 {
	if b.host.stream == nil {
		return 0
	}
	return b.host.stream.Written()
}

func (b *beater) Acknowledged() int64 {
	if b.host.stream == nil {
		return 0
	}
	return b.host.stream.Acknowledged()
}

func (b *beater) Unsent() int {
	if b.host.stream == nil {
		return 0
	}
	return b.host.stream.Unsent()
}

// receive follows bytes of the other host, which are borrowed for the call.
func (b *beater) receive(now time.Duration, data []byte) {
	for len(data) > 0 {
		data = data[b.ToHost(now, data):]
	}
}

// discardInserted drops what the gateway gives its host. The capture has the host's reactions to the real beats instead.
func (b *beater) discardInserted(now time.Duration) {
	var inserted [256]byte // This holds any beat or answer.
	b.Insert(now, inserted[:])
}

// startBeats gives a connection new Repeaters, which begin at the given time.
func (m *Model) startBeats(c *conn, at time.Duration) {
	m.stopBeats(c)
	site, hub := &beater{host: &c.hosts[Site]}, &beater{host: &c.hosts[Hub]}
	site.peer = hub
	hub.peer = site
	site.Repeater = conncore.NewRepeater(at, &m.gateways[Site], site, keepalive.Client)
	hub.Repeater = conncore.NewRepeater(at, &m.gateways[Hub], hub, keepalive.Broker)
	c.hosts[Site].beater = site
	c.hosts[Hub].beater = hub
}

// stopBeats makes all further beats of a connection cross.
func (m *Model) stopBeats(c *conn) {
	for e := range c.hosts {
		if h := &c.hosts[e]; h.beater != nil {
			h.beater.Stop()
			h.beater = nil
		}
	}
	delete(m.warmingUp, c)
	m.adjustHeartbeat()
}

// assumeLogin makes both gateways follow a connection as if it had begun with the given login.
func (m *Model) assumeLogin(c *conn, l *login) {
	at := m.now - loginAge
	c.hidesConfirms = l.hidesConfirms
	m.startBeats(c, at)
	for e := range c.hosts {
		m.newFlow(c, End(e))
	}

	for from, data := range l.sent {
		near, far := &c.hosts[from], &c.hosts[1-from]
		near.beater.FromHost(at, data)
		far.beater.receive(at, data)
		near.flow.Delivery(at, data, 0, &near.pinger.Conn)
		far.flow.Received(at, data, &far.pinger.Conn)
	}
	for e := range c.hosts {
		b := c.hosts[e].beater
		b.warmup = beat.NewWarmup(b.Conn())
	}
}

// takeBeats removes the bytes from a write that stay off the link. The write's data must be owned.
func (m *Model) takeBeats(c *conn, w *Write) {
	h := &c.hosts[w.from]
	if w.isOutOfStep {
		m.stopBeats(c)
	}
	if w.login != nil {
		m.assumeLogin(c, w.login)
	}
	if w.after > 0 {
		w.after -= c.hosts[1-w.from].taken
	}
	if h.beater == nil || len(w.data) == 0 {
		return
	}

	m.stepBeats(c)
	w.maxWait = h.beater.MaxWait()
	rest := w.data
	size := len(rest)
	w.data = w.data[:0]
	for len(rest) > 0 && h.beater != nil {
		rest = m.takeBeat(c, w, rest)
	}
	w.data = append(w.data, rest...)
	h.taken += int64(size - len(w.data))
	m.stepBeats(c)
}

// takeBeat follows a host's bytes up to its next beat or answer. It appends those that cross to the write's data, and
// returns the rest.
func (m *Model) takeBeat(c *conn, w *Write, data []byte) (rest []byte) {
	h := &c.hosts[w.from]
	b := h.beater
	if b.Conn() == nil || b.peer.Conn() == nil {
		m.stopBeats(c)
		return data
	}

	if b.warmup != nil {
		b.warmup.Prepare(m.now)
	}
	r := b.FromHost(m.now, data)
	if r.Outcome == beat.Broken {
		m.stopBeats(c)
		return data
	}
	// A beat that spans several segments crosses.
	crossing := data[:len(r.Cross)+len(b.Conn().Release())]
	local := data[len(crossing) : len(data)-len(r.Rest)]

	if r.Outcome == beat.Crosses && b.warmup != nil && b.warmup.Excuses(crossing) {
		m.excuse(h, crossing)
		return r.Rest
	}
	b.peer.receive(m.now, crossing)
	if r.Outcome == beat.Taken {
		b.discardInserted(m.now)
		b.peer.discardInserted(m.now)
		b.peer.Conn().StandIn(m.now, local)
		if h.stream != nil {
			h.flow.SetSentAt(h.stream.SentAt())
			h.flow.Covered(m.now)
		}
	}
	if len(crossing) > 0 {
		w.outcome = r.Outcome
		w.data = append(w.data, crossing...)
	}
	return r.Rest
}

// excuse keeps a beat off the link, together with its hint, although the gateway has not learnt its pace.
func (m *Model) excuse(h *host, data []byte) {
	var d stream.Delivery
	if len(h.queue) == 0 { // The flow must see the host's bytes in order.
		d = h.flow.Delivery(m.now, data, 0, &h.pinger.Conn)
	}
	b := h.beater
	b.Sending(m.now, len(data), d, beat.Crosses)
	b.owesHint = false
	b.peer.Conn().StandIn(m.now, data)
}

// stepBeats brings a connection's Repeaters, their hints and the heartbeat up to date.
func (m *Model) stepBeats(c *conn) {
	site, hub := c.hosts[Site].beater, c.hosts[Hub].beater
	if site == nil {
		return
	}
	for _, b := range [...]*beater{site, hub, site} { // The site must see the hub's new hint too.
		b.Step(m.now)
		m.sendHint(b)
	}

	delete(m.warmingUp, c)
	if site.warmup != nil && (site.warmup.IsAssuming() || hub.warmup.IsAssuming()) {
		m.warmingUp[c] = true
	}
	m.adjustHeartbeat()
}

// sendHint makes a new hint cost what it would. Without a stream, the hint waits for the host's next bytes that cross.
func (m *Model) sendHint(b *beater) {
	s := b.host.stream
	if s == nil || !b.owesHint {
		return
	}
	s.SetHint(b.hint)
	if b.isUrgent && !b.host.done {
		s.Hasten(m.now, m.cfg.Policies[Site].Prompt())
	}
	b.owesHint = false
	b.isUrgent = false
}
