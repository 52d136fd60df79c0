package logins

import (
	"cmp"
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/internal/base/splitmark"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/parsers/mqtt"
	"sheaf/tunnel"
)

const (
	// maxConns limits the connections that are followed. With their clients they take at most about 500 kB,
	// and usually half of that. A new connection evicts one that has little left to show.
	maxConns = 512
	// evictionSamples is how many connections are compared for that.
	evictionSamples = 16

	// answerTime is how long a broker may take to answer a login, and ackTime for a PUBACK, without the tunnel's delays.
	answerTime = 3 * time.Second
	ackTime    = 10 * time.Second
	// closingTime is how long a connection is kept that is not open in both directions.
	closingTime = 30 * time.Second
	// idleTime is how long a silent connection is kept in packet mode. It is three times the longest common keepalive.
	idleTime = time.Hour

	// flagECE marks the segments of split mode that announce or describe a client's TLS (SPEC.md, "Client TLS").
	flagECE = 0x40
	// flagCWR marks the questions and answers with which a site ends that TLS (SPEC.md, "Signed handshakes").
	flagCWR = 0x80
	// flagsEnd has the flags that end a direction. In split mode, both together name a
	// connection of an earlier session.
	flagsEnd = parsers.FlagFIN | parsers.FlagRST
)

// A Config connects a Table to the rest of the gateway.
type Config struct {
	Registry *parsers.Registry
	Clock    func() time.Duration
	// IsBroker reports whether a port is that of a pub-sub protocol.
	IsBroker func(port uint16) bool
	// HasStream reports whether split mode still has a connection. An idle one sends nothing,
	// and a reset session ends it silently.
	HasStream func(local, remote netip.AddrPort) bool
	// Translate returns the address under which this end's hosts know a host behind the peer.
	Translate func(netip.Addr) netip.Addr
}

// A Table holds the connections and clients of one peer. Its methods are safe for concurrent use. The zero
// value reports nothing, and needs Init before Observe.
type Table struct {
	cfg       Config
	protocols protocols

	mu        sync.Mutex
	conns     map[parsers.FlowKey]*conn // The source of a key is the host at this end.
	clients   []*client
	sweptAt   time.Duration
	droppedAt time.Duration // droppedAt is when a broker last closed a client's connection, or 0.
	delays    Delays
	held      int        // held is the memory of the readers' buffers.
	rescanner *rescanner // rescanner is nil until it is needed.
}

// Init prepares a Table.
func (t *Table) Init(cfg Config) {
	t.cfg = cfg
	t.protocols = protocolsOf(cfg.Registry)
}

// Delays says how long the tunnel may delay a request and its answer.
type Delays struct {
	Link   time.Duration // Link applies to all messages.
	Window time.Duration // Window is added for those that are batched.
}

// SetDelays sets the time that the brokers get on top of their own.
func (t *Table) SetDelays(d Delays) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.delays = d
}

// SetNoCertificate records why the hub presents no certificate to the broker for a connection. The addresses are
// those on the link.
func (t *Table) SetNoCertificate(client, server netip.AddrPort, reason error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		if local, remote := c.addresses(); local == server && remote == client {
			c.noCertificate = reason
		}
	}
}

func (t *Table) answerTimeout() time.Duration { return answerTime + t.delays.Link }

func (t *Table) ackTimeout() time.Duration { return ackTime + t.delays.Link + t.delays.Window }

// A Packet is a packet that a lane carries, or a part of one. Everything in it is borrowed for the call.
type Packet struct {
	Direction tunnel.Direction
	Segment   *parsers.Segment
	// Spans describe Payload, which is decrypted if Decrypted is set. A sent one has no WebSocket masks.
	Payload   []byte
	Spans     []parsers.Span
	Decrypted bool
	// More is set if another part of the same packet follows.
	More bool
}

func (p *Packet) has(flags uint8) bool { return p.Segment.Flags&flags != 0 }

// localKey returns the packet's flow as the host at this end sends it.
func (p *Packet) localKey() parsers.FlowKey {
	if p.Direction == tunnel.Received {
		return p.Segment.Key.Reverse()
	}
	return p.Segment.Key
}

// firstName returns the type of a packet's first MQTT message, or 0.
func (t *Table) firstName(p *Packet) mqtt.Name {
	for i := range p.Spans {
		if name := t.protocols.nameOf(&p.Spans[i]); name != 0 {
			return name
		}
	}
	return 0
}

// Observe examines a packet. It takes no lock for a bare ACK.
func (t *Table) Observe(p *Packet) {
	if p.Segment.Key.Proto != ip.TCP || (len(p.Payload) == 0 && !p.has(parsers.FlagSYN|flagsEnd)) {
		return
	}
	now := t.cfg.Clock()
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.conns[p.localKey()]
	if c != nil && c.isReplacedBy(p) {
		t.remove(now, c)
		c = nil
	}
	if c == nil {
		c = t.open(now, p)
	}
	if c != nil {
		t.follow(now, c, p)
	}
}

// open begins to follow the connection of a packet. It returns nil if that is of no interest.
func (t *Table) open(now time.Duration, p *Packet) *conn {
	key := &p.Segment.Key
	name := t.firstName(p)
	direction := p.Direction
	login := loginSilent
	switch {
	case p.has(parsers.FlagRST):
		return nil
	case p.has(parsers.FlagSYN):
		if p.has(parsers.FlagACK) || !t.cfg.IsBroker(key.DstPort) {
			return nil
		}
	case name == mqtt.CONNECT, t.beginsLogin(p):
	case name == 0 && !t.hasSessionMessage(p), name == mqtt.CONNACK, len(t.conns) == maxConns,
		t.cfg.IsBroker(key.SrcPort) == t.cfg.IsBroker(key.DstPort):
		return nil
	default:
		login = loginMissed
		if t.cfg.IsBroker(key.SrcPort) {
			direction = 1 - direction
		}
	}
	t.makeRoom(now)
	c := &conn{
		key:       p.localKey(),
		direction: direction,
		isSplit:   splitmark.IsSegment(p.Segment.Packet),
		login:     login,
		askedAt:   now,
	}
	if !p.has(parsers.FlagSYN) {
		c.establish()
	}
	if login == loginMissed {
		c.reading = readingDone
	}
	switch {
	case p.Decrypted:
		c.transport = TLS
	case c.isSplit && p.has(flagECE):
		c.transport = Terminated
	}
	t.conns[c.key] = c
	return c
}

// beginsLogin reports whether a packet has the first bytes of a client that does not begin with MQTT.
func (t *Table) beginsLogin(p *Packet) bool {
	for m := range p.pieces {
		_, isWebSocket := t.protocols.frameOf(m.Span)
		mayBeLogin := t.protocols.roleOf(m.Span) == roleLogin || isWebSocket
		if mayBeLogin && m.At == 0 && m.Class == parsers.ClassUrgent {
			return reply.ProtocolOf(m.content()) != reply.Unknown && !t.cfg.IsBroker(p.Segment.Key.SrcPort)
		}
	}
	return false
}

// hasSessionMessage reports whether a packet has a message with roleSession.
func (t *Table) hasSessionMessage(p *Packet) bool {
	for i := range p.Spans {
		if t.protocols.roleOf(&p.Spans[i]) == roleSession {
			return true
		}
	}
	return false
}

// makeRoom ensures that another connection fits.
func (t *Table) makeRoom(now time.Duration) {
	if t.conns == nil {
		t.conns = make(map[parsers.FlowKey]*conn)
	}
	if now-t.sweptAt >= closingTime {
		t.sweep(now)
	}
	if len(t.conns) < maxConns {
		return
	}
	var least *conn
	n := 0
	for _, c := range t.conns {
		if least == nil ||
			cmp.Or(cmp.Compare(t.worth(now, c), t.worth(now, least)), cmp.Compare(c.heardAt, least.heardAt)) < 0 {
			least = c
		}
		n++
		if n == evictionSamples {
			break
		}
	}
	t.remove(now, least)
}

// worth ranks a connection by what it may still show.
func (t *Table) worth(now time.Duration, c *conn) int {
	switch {
	case c.login.isPending() && now-c.askedAt < t.answerTimeout(), len(c.awaited)+c.surplus > 0:
		return 2
	case c.isConnected(), c.login == loginOpened:
		return 1
	}
	return 0
}

// sweep notes the answers that are overdue, and removes what has expired.
func (t *Table) sweep(now time.Duration) {
	t.sweptAt = now
	for _, c := range t.conns {
		t.checkAnswer(now, c)
		if c.closing.isOpen() {
			t.followVisit(now, c)
		}
		isOpen := c.isEstablished() && c.closing.isOpen() && c.login != loginMissed
		if silence := now - c.heardAt; (silence >= closingTime && !isOpen) || (silence >= idleTime && !c.isSplit) {
			t.remove(now, c)
		}
	}
	t.expireClients(now)
}

// remove stops following a connection.
func (t *Table) remove(now time.Duration, c *conn) {
	t.checkAnswer(now, c)
	t.followVisit(now, c)
	t.stopReading(c)
	delete(t.conns, c.key)
	c.detach()
}

// Resume restarts the timers after an outage of the link, which explains the missing answers.
// It also takes back the closes without a reason that preceded the outage, because a gateway that stops closes
// connections in the broker's name.
func (t *Table) Resume(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		c.askedAt = now
		c.wait = waitInTime
		c.excuse(now)
		c.mayBeForgotten = c.isConnected()
		if c.closing == dropSuspected && c.drop.reason.IsZero() {
			c.closing = closedByServer
		}
	}
	for _, cl := range t.clients {
		cl.abandoned = 0
		cl.excuseDrops()
		if cl.Result == Unanswered {
			cl.Result = Pending
		}
	}
}
