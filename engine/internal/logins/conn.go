package logins

import (
	"math"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/internal/probe"
	"sheaf/internal/core/split/stream"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/tls"
	"sheaf/tunnel"
)

// A stage is how far a connection's login has come.
type stage uint8

const (
	stageOpening  stage = iota // The client has sent nothing.
	stageGreeted               // It has begun a TLS handshake or a WebSocket upgrade.
	stageAsked                 // It has begun its CONNECT.
	stageUnseen                // The login is hidden, or there is none. Messages in both directions prove its success.
	stageSettled               // The login has failed. A CONNACK still changes that.
	stageEarlier               // This is like stageUnseen, for a connection that was open before its first packet was seen.
	stageAccepted              // The broker has let the client in.
)

// A host is one end of a connection.
type host uint8

const (
	nobody host = iota
	theClient
	theServer
)

// A flow is one direction of a connection.
type flow struct {
	first, next seqnum.Value // These are the numbers of its first byte, and of the one after the highest so far.
	isStarted   bool         // isStarted is set once next is valid.
	hasSYN      bool         // hasSYN is set if first is valid.
	hasMessages bool         // hasMessages is set once it has carried MQTT that is not part of a login.
	isClosed    bool
	// header holds the last bytes before the body of its CONNECT or CONNACK, which may arrive in pieces.
	header uint64
}

// A conn follows one connection. The Table's lock guards it.
type conn struct {
	key       parsers.FlowKey
	direction tunnel.Direction // direction is that of the client's packets.
	stage     stage
	transport Transport
	level     uint8 // level is the MQTT protocol level, or 0 if it is unknown.
	closedBy  host  // closedBy has ended the connection first.

	isSplit       bool
	isEstablished bool // isEstablished is set once the server has accepted the TCP connection.
	isRecognised  bool // isRecognised is set once the codec has taken the server's bytes for MQTT.
	isOverdue     bool // isOverdue is set once the missing answer has been recorded.
	readsID       bool // readsID is set from the start of the CONNECT until its client identifier.
	mayHaveLeft   bool // mayHaveLeft is set while the client's last bytes may have been its goodbye.
	missesAnswers bool // missesAnswers is set from a gap in the server's bytes until its next answer.
	hasDrop       bool // hasDrop is set while drop awaits a sign that the client was still there.

	fromClient, fromServer flow
	client                 *client // client is nil until the connection has shown that it has one.
	// askedAt is when the wait for the server began, and spokeAt when the client last sent bytes.
	askedAt, spokeAt, heardAt, closedAt time.Duration

	noCertificate string // noCertificate is for [Login.NoCertificate].

	connect []byte    // connect is owned. It has the part of an incomplete CONNECT that precedes the identifier's end.
	awaited []request // awaited has the oldest requests without an acknowledgement.
	drop    drop
	// surplus counts the other messages without one. surplusAt is the second in which it last changed.
	surplus   int
	surplusAt uint32
	// current is the packet identifier of the client's last PUBLISH or SUBSCRIBE, or 0 if it has shown none.
	current uint16
}

// streamKey returns the connection's hosts as they appear on the link.
func (c *conn) streamKey() stream.Key {
	return stream.Key{Local: netip.AddrPortFrom(c.key.SrcAddr(), c.key.SrcPort), Remote: netip.AddrPortFrom(c.key.DstAddr(), c.key.DstPort)}
}

// endpoints is streamKey by the hosts' roles.
func (c *conn) endpoints() (client, server netip.AddrPort) {
	key := c.streamKey()
	if c.direction == tunnel.Sent {
		return key.Local, key.Remote
	}
	return key.Remote, key.Local
}

func (c *conn) isConnected() bool { return c.stage == stageAccepted && c.closedBy == nobody }

// isReplacedBy reports whether a packet opens another connection between the same ports.
func (c *conn) isReplacedBy(p *Packet) bool {
	isRepeated := c.fromClient.hasSYN && c.fromClient.first == seqnum.Value(p.Segment.Seq+1)
	return p.has(parsers.FlagSYN) && !p.has(parsers.FlagACK) && !isRepeated
}

// follow examines a packet of the connection.
func (t *Table) follow(now time.Duration, c *conn, p *Packet) {
	from, f := theClient, &c.fromClient
	if p.Direction != c.direction {
		from, f = theServer, &c.fromServer
	}
	c.heardAt = now
	seq := seqnum.Value(p.Segment.Seq)
	switch {
	case p.Segment.Flags&flagsEnd == flagsEnd, p.has(parsers.FlagRST) && !c.isEstablished:
		t.remove(now, c) // The gateway's record of TCP handshakes has the failure.
		return
	case p.has(parsers.FlagSYN):
		seq++
		f.first, f.hasSYN = seq, true
		c.isEstablished = c.isEstablished || from == theServer
	case c.isSplit && p.has(flagECE): // Its payload is not the client's.
		return
	}
	if !f.isStarted {
		f.next, f.isStarted = seq, true
	}
	if wire := p.Segment.Payload(); len(p.Payload) > 0 && len(wire) > 0 {
		isNew := !seq.LessThan(f.next)
		isFirst := isNew && f.hasSYN && seq == f.first
		if from == theClient {
			t.readClient(now, c, p, isNew)
		} else {
			t.readServer(now, c, p, isNew, isNew && seq != f.next)
		}
		if isFirst && !p.More {
			t.readFirstBytes(now, c, from, p)
		}
		if end := seq.Add(seqnum.Size(len(wire))); !p.More && f.next.LessThan(end) {
			f.next = end
		}
	}
	if !p.More && p.has(flagsEnd) {
		f.isClosed = true
		t.end(now, c, from, p.has(parsers.FlagRST))
	}
}

// recordType returns the content type if b begins with a TLS record (RFC 8446 section 5.1), and otherwise 0.
func recordType(b []byte) tls.Name {
	if len(b) < 2 || b[0] < byte(tls.ChangeCipherSpec) || b[0] > byte(tls.ApplicationData) || b[1] != 3 {
		return 0
	}
	return tls.Name(b[0])
}

// readFirstBytes finds out whether the two hosts speak the same protocol, unless their MQTT has shown it.
func (t *Table) readFirstBytes(now time.Duration, c *conn, from host, p *Packet) {
	wire := p.Segment.Payload()
	record := recordType(wire)
	isUpgrade := len(p.Spans) > 0 && p.Spans[0].Protocol == t.webSocket && t.webSocket != parsers.Opaque
	if from == theClient {
		if record == tls.Handshake {
			c.transport = TLS
		}
		switch {
		case c.stage == stageSettled && c.closedBy == theServer && c.transport == TLS: // The close has crossed these bytes.
			t.settle(now, c, Closed, 0)
		case c.stage != stageOpening:
		case c.transport == TLS, isUpgrade:
			c.stage, c.askedAt = stageGreeted, now
		default:
			t.settle(now, c, Unseen, 0)
		}
		return
	}
	switch name := mqtt.Name(wire[0] >> 4); {
	case c.stage == stageOpening: // In MQTT, the client speaks first.
		c.stage = stageSettled
	case c.transport == TLS && record == tls.Alert:
		t.settle(now, c, HandshakeRefused, 0)
	case c.transport == TLS && record == 0 && len(wire) > 1:
		t.settle(now, c, LacksTLS, 0)
	case c.stage >= stageUnseen:
	case c.transport != TLS && record != 0:
		t.settle(now, c, ExpectsTLS, 0)
	case c.stage == stageGreeted && (c.transport == TLS || isUpgrade):
		t.settle(now, c, Unseen, 0)
	case c.transport != TLS && !isUpgrade && name != mqtt.CONNACK && name != mqtt.AUTH:
		t.settle(now, c, OtherProtocol, 0)
	}
}

// checkAnswer records that the client has waited in vain, if so. Until the server has accepted the TCP
// connection, the gateway's record of TCP handshakes describes that better.
func (t *Table) checkAnswer(now time.Duration, c *conn) {
	until := now
	if c.closedBy != nobody {
		until = c.closedAt
	}
	isWaiting := c.stage == stageGreeted || c.stage == stageAsked
	if isWaiting && c.isEstablished && !c.isOverdue && until-c.askedAt >= t.answerTimeout() {
		c.isOverdue = true
		t.record(until, c, Unanswered, 0)
	}
}

// end follows a FIN or a reset.
func (t *Table) end(now time.Duration, c *conn, from host, isReset bool) {
	switch {
	case from == theServer:
		t.serverLeaves(now, c, 0)
	case c.closedBy == nobody:
		c.closedBy, c.closedAt = theClient, now
		if n, oldest := t.overdue(now, c); n > 0 {
			c.client.abandoned, c.client.abandonedAt, c.client.oldestAt = n, now, oldest
		}
	case !isReset: // A host that has slept or restarted sends a reset.
		t.confirmDrop(now, c)
	}
	if isReset || c.fromClient.isClosed && c.fromServer.isClosed {
		t.remove(now, c)
	}
}

// serverLeaves follows the server's close, or its DISCONNECT with the given reason code.
func (t *Table) serverLeaves(now time.Duration, c *conn, code uint8) {
	if c.closedBy != nobody {
		return
	}
	c.closedBy, c.closedAt = theServer, now
	switch client, _ := c.endpoints(); {
	case c.stage == stageGreeted, c.stage == stageAsked:
		t.settle(now, c, Closed, 0)
	case c.stage == stageOpening && !probe.IsOwnPort(client.Port()) && now-c.askedAt < t.answerTimeout():
		t.settle(now, c, Closed, 0) // A broker that is full does not wait for the CONNECT.
	case c.stage == stageAccepted && (!c.mayHaveLeft || code != 0):
		c.drop, c.hasDrop = drop{code: code, unacknowledged: c.publishes(math.MaxUint32), rival: t.rivalOf(c)}, true
		if now-c.spokeAt < t.answerTimeout() || isComplaint(code) {
			t.confirmDrop(now, c)
		}
	}
}

// confirmDrop counts the server's close against it, because the client was still there. A broker also closes
// the connections that devices leave behind when they go to sleep, and that is no fault.
func (t *Table) confirmDrop(now time.Duration, c *conn) {
	if c.hasDrop && now-c.closedAt < t.answerTimeout() {
		c.client.addDrop(now, c.drop)
		t.droppedAt = now
	}
	c.hasDrop = false
}

// rivalOf returns the address of another connection that has since used c's client identifier, if there is one.
func (t *Table) rivalOf(c *conn) netip.Addr {
	if c.client.ID == "" {
		return netip.Addr{}
	}
	for _, other := range t.conns {
		if other != c && other.client != nil && other.askedAt >= c.askedAt && other.client.Session == c.client.Session {
			return other.client.Address
		}
	}
	return netip.Addr{}
}
