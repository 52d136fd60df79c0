package logins

import (
	"math"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/host/localnet"
	"sheaf/engine/observe/reply"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/tls"
	"sheaf/tunnel"
)

// A host is one end of a connection.
type host uint8

const (
	theClient host = iota
	theServer
)

// A flow is one direction of a connection.
type flow struct {
	start flowStart
	first seqnum.Value // first is the sequence number of the first byte, if start is startAtSYN.
	next  seqnum.Value // next follows the highest sequence number so far, unless start is startUnknown.

	hasBytes    bool
	hasMessages bool // hasMessages is set once the flow has carried a message that is not part of a login.
	isClosed    bool
	// header holds the last bytes before the body of the CONNECT or CONNACK, which may arrive in pieces.
	header uint64
}

// notePacket records the sequence number at which a packet's payload begins, or would begin.
func (f *flow) notePacket(seq seqnum.Value, isSYN bool) {
	if f.start == startUnknown {
		f.start = startMissed
		f.next = seq
	}
	if isSYN {
		f.start = startAtSYN
		f.first = seq
	}
}

// beginsAt reports whether the flow's first byte is known to have the given sequence number.
func (f *flow) beginsAt(seq seqnum.Value) bool { return f.start == startAtSYN && f.first == seq }

// A conn follows one connection. The Table's lock guards it. The types of its states are in states.go.
type conn struct {
	key       parsers.FlowKey
	direction tunnel.Direction // direction is that of the client's packets.
	isSplit   bool
	transport Transport
	level     uint8 // level is the MQTT protocol level, or 0 if it is unknown.
	// isWebSocket is set from the request for an upgrade until a login of another protocol than MQTT begins inside.
	isWebSocket bool

	login   loginState
	wait    waitState
	reading readingState
	connect connectState
	server  serverState
	acks    ackState
	closing closeState

	handshake handshakeState
	// mayBeForgotten is set from an outage until the server's next bytes. A gateway that has restarted
	// meanwhile resets the connections that ended in it, in the broker's name.
	mayBeForgotten bool

	fromClient, fromServer flow
	client                 *client // client is nil until the connection has shown that it has one.

	askedAt  time.Duration // askedAt is when the wait for the server began.
	spokeAt  time.Duration // spokeAt is when the client last sent bytes.
	heardAt  time.Duration // heardAt is the time of the last packet in either direction.
	closedAt time.Duration // closedAt is when the first host closed the connection.

	exchange exchange

	noCertificate error // noCertificate is for [Login.NoCertificate].

	reader *reply.Reader // reader is nil unless it has begun to read a login.

	// connectBody is owned. It has the body of an incomplete CONNECT, up to the end of the client identifier.
	connectBody []byte
	awaited     []request // awaited has the oldest requests without an acknowledgement.
	// surplus counts the other messages without one. surplusAt is the second in which it last changed.
	surplus   int
	surplusAt uint32
	// current is the packet identifier of the client's last PUBLISH or SUBSCRIBE, or 0 if it has shown none.
	current uint16
	drop    drop // drop describes the server's close, while closing is dropSuspected.
}

// addresses returns the connection's hosts as they appear on the link.
func (c *conn) addresses() (local, remote netip.AddrPort) {
	return netip.AddrPortFrom(c.key.SrcAddr(), c.key.SrcPort), netip.AddrPortFrom(c.key.DstAddr(), c.key.DstPort)
}

// endpoints returns the same hosts as addresses, ordered by their roles.
func (c *conn) endpoints() (client, server netip.AddrPort) {
	local, remote := c.addresses()
	if c.direction == tunnel.Sent {
		return local, remote
	}
	return remote, local
}

func (c *conn) isConnected() bool { return c.login == loginAccepted && c.closing.isOpen() }

// isEstablished reports whether the server has accepted the TCP connection.
func (c *conn) isEstablished() bool { return c.server != serverSilent }

// establish records that the server has accepted the TCP connection.
func (c *conn) establish() {
	if c.server == serverSilent {
		c.server = serverConnected
	}
}

// isReplacedBy reports whether a packet opens another connection between the same ports.
func (c *conn) isReplacedBy(p *Packet) bool {
	isRepeated := c.fromClient.beginsAt(seqnum.Value(p.Segment.Seq + 1))
	return p.has(parsers.FlagSYN) && !p.has(parsers.FlagACK) && !isRepeated
}

// flowOf returns the direction in which a host sends.
func (c *conn) flowOf(sender host) *flow {
	if sender == theClient {
		return &c.fromClient
	}
	return &c.fromServer
}

// follow examines a packet of the connection.
func (t *Table) follow(now time.Duration, c *conn, p *Packet) {
	from := theClient
	if p.Direction != c.direction {
		from = theServer
	}
	c.heardAt = now
	seq := seqnum.Value(p.Segment.Seq)
	isFromEarlierSession := p.Segment.Flags&flagsEnd == flagsEnd
	isRefused := p.has(parsers.FlagRST) && !c.isEstablished()
	switch {
	case isFromEarlierSession, isRefused:
		t.remove(now, c) // The gateway's record of TCP handshakes has the failure.
		return
	case p.has(parsers.FlagSYN):
		seq++
		if from == theServer {
			c.establish()
		}
	case c.isSplit && p.has(flagECE|flagCWR): // The payload is about the client's TLS, and is not part of the stream.
		if c.transport == Unencrypted { // If the hub declines to sign, the client's hello follows and corrects this.
			c.transport = Terminated
		}
		return
	}
	c.flowOf(from).notePacket(seq, p.has(parsers.FlagSYN))
	if len(p.Payload) > 0 && len(p.Segment.Payload()) > 0 {
		t.readPayload(now, c, from, p, seq)
	}
	if !p.More && p.has(flagsEnd) {
		c.flowOf(from).isClosed = true
		t.end(now, c, from, p.has(parsers.FlagRST))
	}
}

// readPayload follows the bytes of a packet, of which the first has the sequence number seq.
func (t *Table) readPayload(now time.Duration, c *conn, from host, p *Packet, seq seqnum.Value) {
	f := c.flowOf(from)
	f.hasBytes = true
	isNew := !seq.LessThan(f.next)
	end := seq.Add(seqnum.Size(len(p.Segment.Payload())))
	if c.reading == readingOn && f.next.LessThan(end) {
		t.readLogin(now, c, from, p, seq == f.next)
	}
	if from == theClient {
		t.readClient(now, c, p, isNew)
	} else {
		c.mayBeForgotten = false
		followsGap := isNew && seq != f.next
		t.readServer(now, c, p, isNew, followsGap)
	}
	if p.More { // The rest is done once, with the packet's last part.
		return
	}
	if isNew {
		t.noteTurn(now, c, from, p.Segment.Payload())
	}
	switch isFirst := isNew && f.beginsAt(seq); {
	case isFirst && from == theClient:
		t.noteRequest(c, p)
		t.readGreeting(now, c, p)
	case isFirst:
		t.readFirstReply(now, c, p)
	case isNew:
		t.followHandshake(now, c, from, p.Segment.Payload())
	}
	if f.next.LessThan(end) {
		f.next = end
	}
}

// readGreeting finds out from the client's first bytes which protocol it speaks, unless they were a login.
func (t *Table) readGreeting(now time.Duration, c *conn, p *Packet) {
	if recordType(p.Segment.Payload()) == tls.Handshake {
		c.transport = TLS
	}
	hasCrossedClose := c.login == loginFailed && c.closing.isByServer()
	switch {
	case hasCrossedClose && c.transport == TLS:
		t.settle(now, c, Closed) // The failure is recorded again, because its transport is now known.
	case c.login == loginInvited && c.client == nil: // The server has spoken first, as one of NATS does before TLS.
		t.settle(now, c, Unseen)
	case c.login != loginSilent:
	case c.transport == TLS:
		c.login = loginGreeted
		c.askedAt = now
	default:
		t.settle(now, c, Unseen)
	}
}

// readFirstReply finds out whether the server speaks the client's protocol, unless its messages have already shown that.
func (t *Table) readFirstReply(now time.Duration, c *conn, p *Packet) {
	wire := p.Segment.Payload()
	record := recordType(wire)
	name := mqtt.Name(wire[0] >> 4)
	clientUsesTLS := c.transport == TLS
	answersConnect := name == mqtt.CONNACK || name == mqtt.AUTH
	switch {
	case c.login == loginSilent:
		c.login = loginInvited
	case clientUsesTLS && record == tls.Alert:
		t.settle(now, c, HandshakeRefused)
	case clientUsesTLS && record == 0 && len(wire) > 1:
		t.settle(now, c, LacksTLS)
	case !c.login.isPending():
	case !clientUsesTLS && record != 0:
		t.settle(now, c, ExpectsTLS)
	case c.login == loginGreeted && clientUsesTLS:
		t.readServerHello(now, c)
	case !clientUsesTLS && !answersConnect && c.reader == nil:
		t.settle(now, c, OtherProtocol)
	}
}

// checkAnswer records the results that follow from the time that has passed. Until the server has accepted the TCP
// connection, the gateway's record of TCP handshakes describes a failure better.
func (t *Table) checkAnswer(now time.Duration, c *conn) {
	until := now
	if !c.closing.isOpen() {
		until = c.closedAt
	}
	isDue := until-c.askedAt >= t.answerTimeout()
	switch {
	case c.login == loginOpened && (isDue || !c.closing.isOpen()):
		t.settle(min(until, c.askedAt+t.answerTimeout()), c, Accepted)
	case !isDue:
	case c.login.awaitsServer() && c.isEstablished() && c.wait == waitInTime:
		c.wait = waitOverdue
		t.record(until, c, Unanswered)
	case c.mayRepeatRefusal() && c.client.At <= c.askedAt: // A refused connection would not have lasted.
		t.record(until, c, Unseen)
	}
}

// mayRepeatRefusal reports whether TLS hides the login of a client that was last refused. A client with an identifier
// is not recognised then.
func (c *conn) mayRepeatRefusal() bool {
	return c.login == loginHidden && c.transport == TLS && !c.client.hasID && c.client.Result == Refused
}

// end follows a FIN or a reset.
func (t *Table) end(now time.Duration, c *conn, from host, isReset bool) {
	switch {
	case from == theServer && isReset && c.mayBeForgotten: // The reset says nothing about the broker.
	case from == theServer:
		t.serverLeaves(now, c, reply.Reason{})
	case c.closing.isOpen():
		c.closing = closedByClient
		c.closedAt = now
		if n, oldest := t.overdue(now, c); n > 0 {
			c.client.abandoned = n
			c.client.abandonedAt = now
			c.client.oldestAt = oldest
		}
	case !isReset: // A FIN shows that the client was still there. A host that has slept or restarted sends a reset.
		t.confirmDrop(now, c)
	}
	if isReset || (c.fromClient.isClosed && c.fromServer.isClosed) {
		t.remove(now, c)
	}
}

// serverLeaves follows the server's close, or the message that announces it. The reason may be zero.
func (t *Table) serverLeaves(now time.Duration, c *conn, why reply.Reason) {
	if !c.closing.isOpen() {
		return
	}
	// A broker closes the connection after the client's DISCONNECT, but does not give a reason for that.
	isRequested := c.closing == clientLeaving && why.IsZero()
	c.closing = closedByServer
	c.closedAt = now
	if c.login == loginOpened {
		t.settle(now, c, Accepted)
	}
	endsLogin := c.login == loginInvited && c.client != nil && now-c.askedAt < t.answerTimeout()
	switch {
	case c.login.awaitsServer(), endsLogin, t.isTurnedAway(now, c):
		t.settle(now, c, Closed)
	case c.awaitsAcceptance(now):
		t.settle(now, c, Aborted)
	case c.login == loginAccepted && !isRequested:
		t.suspectDrop(now, c, why)
	}
}

// isTurnedAway reports whether a server that closes now has given the client no time to speak, as a broker
// does that is full. The gateway's own probes never speak, so they do not count.
func (t *Table) isTurnedAway(now time.Duration, c *conn) bool {
	client, _ := c.endpoints()
	return c.login == loginSilent && !localnet.IsOwnPort(client.Port()) && now-c.askedAt < t.answerTimeout()
}

// suspectDrop records that the broker has closed an accepted connection unasked. That is no fault if the device has
// gone to sleep, so it counts at once only if the client has just sent something, or if the reason is a complaint.
func (t *Table) suspectDrop(now time.Duration, c *conn, why reply.Reason) {
	c.closing = dropSuspected
	c.drop = drop{reason: why, unacknowledged: c.publishes(math.MaxUint32), rival: t.rivalOf(c)}
	mayBeKeepalive := why == reply.Reason{Protocol: reply.WebSocket, Code: closeInternalError}
	if now-c.spokeAt < t.answerTimeout() || (isComplaint(why) && !mayBeKeepalive) {
		t.confirmDrop(now, c)
	}
}

// confirmDrop follows a sign that the client is still there. A suspected drop counts if that
// sign comes soon after the close.
func (t *Table) confirmDrop(now time.Duration, c *conn) {
	if c.closing != dropSuspected {
		return
	}
	c.closing = closedByServer
	// Connections without an identifier share a client, and a restart of the broker closes all of them at once.
	last := c.client.drops.At
	isSameEvent := c.client.ID == "" && c.askedAt < last && now-last < t.answerTimeout() && !isComplaint(c.drop.reason)
	if now-c.closedAt < t.answerTimeout() && !isSameEvent {
		c.client.addDrop(now, c.drop)
		t.droppedAt = now
	}
}

// rivalOf returns the address of another connection that has since used c's client identifier, if there is one.
func (t *Table) rivalOf(c *conn) netip.Addr {
	if c.client.ID == "" {
		return netip.Addr{}
	}
	for _, other := range t.conns {
		sharesSession := other != c && other.client != nil && other.client.Session == c.client.Session
		if sharesSession && other.askedAt >= c.askedAt {
			return other.client.Address
		}
	}
	return netip.Addr{}
}
