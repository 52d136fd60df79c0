package logins

import (
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/engine/observe/reply"
	"sheaf/parsers/tls"
	"sheaf/parsers/websocket"
)

// This file passes a connection's first plaintext to a [reply.Reader], unless that is MQTT's.

// maxHeld limits the incomplete messages that all readers of a table hold. A login that exceeds it stays unseen.
const maxHeld = 64 << 10

// readLogin follows a packet of a login. isNext says whether its bytes directly follow the sender's earlier ones.
func (t *Table) readLogin(now time.Duration, c *conn, from host, p *Packet, isNext bool) {
	isCiphertext := !p.Decrypted && (c.transport == TLS || recordType(p.Payload) == tls.Handshake)
	switch {
	case isCiphertext:
		return
	case !isNext:
		t.giveUpReading(now, c)
		return
	case c.reader == nil && t.firstName(p) != 0:
		t.stopReading(c)
		return
	}

	for m := range p.pieces {
		if c.reading == readingDone {
			return
		}
		if !p.Decrypted || !t.protocols.isTLS(m.Span) {
			t.readPiece(now, c, from, &m)
		}
	}
}

// readPiece passes the plaintext of a piece to the connection's reader.
func (t *Table) readPiece(now time.Duration, c *conn, from host, m *piece) {
	frame, isWebSocket := t.protocols.frameOf(m.Span)
	isControl := isWebSocket && (frame == websocket.Close || frame == websocket.Ping || frame == websocket.Pong)
	if isControl || m.Lead >= m.Len {
		return
	}
	if c.reader == nil {
		c.reader = new(reply.Reader)
	}
	r := c.reader
	if r.IsFramed() && !isWebSocket { // The codec has not found the frames.
		t.giveUpReading(now, c)
		return
	}

	b := m.content()
	was := r.Stage()
	t.held -= r.Held()
	if from == theClient {
		r.Client(b)
	} else {
		r.Server(b)
	}
	t.held += r.Held()
	if r.Protocol() != reply.Unknown {
		c.isWebSocket = r.Protocol() == reply.WebSocket
	}

	isBareMQTT := r.Protocol() == reply.MQTT && !r.IsFramed()
	switch {
	case isBareMQTT:
		t.stopReading(c)
	case t.held > maxHeld:
		t.giveUpReading(now, c)
	case r.IsFramed() && from == theServer && m.Protocol == t.protocols.mqttWebSocket: // The spans have the rest.
		t.stopReading(c)
		t.settle(now, c, Unseen)
	case r.Stage() == reply.Mismatched && recordType(b) != 0:
		t.settle(now, c, ExpectsTLS)
	case r.Stage() != was:
		t.followStage(now, c)
	}
}

// followStage follows a change of the reader's stage.
func (t *Table) followStage(now time.Duration, c *conn) {
	switch r := c.reader; r.Stage() {
	case reply.Waiting:
		t.advance(now, c, loginInvited)
	case reply.Asked:
		t.advance(now, c, loginAsked)
	case reply.Opened:
		t.advance(now, c, loginOpened)
	case reply.Admitted:
		t.settle(now, c, Accepted)
	case reply.Refused:
		t.followRefusal(now, c, r.Reason())
	case reply.Mismatched:
		t.settle(now, c, OtherProtocol)
	case reply.Unreadable:
		t.giveUpReading(now, c)
	}
}

// advance begins the next step of a login.
func (t *Table) advance(now time.Duration, c *conn, next loginState) {
	if c.closing.isByServer() { // The close has crossed the client's bytes.
		return
	}
	if c.client == nil {
		t.attach(now, c, "", false)
	}
	c.login = next
	c.wait = waitInTime
	c.askedAt = now
}

func (t *Table) followRefusal(now time.Duration, c *conn, why reply.Reason) {
	client, _ := c.endpoints()
	switch {
	case !c.fromClient.hasBytes && localnet.IsOwnPort(client.Port()):
		t.stopReading(c)
	case isDenial(why): // The client has sent a request together with its login, and only that is refused.
		t.settle(now, c, Accepted)
	case why.IsRedirect(): // The client may get in at a server whose connections are not followed.
		t.stopReading(c)
		t.settle(now, c, Unseen)
	default:
		t.refuse(now, c, why)
	}
	if why.IsHTTP() { // The client may repeat its request with credentials.
		c.reading = readingOn
	}
}

// giveUpReading ends a login that cannot be read any further. A WebSocket that is open remains so.
func (t *Table) giveUpReading(now time.Duration, c *conn) {
	isOwnLogin := c.reader != nil && c.client != nil && c.connect == connectAwaited
	t.stopReading(c)
	if isOwnLogin && (c.login == loginAsked || c.login == loginInvited) {
		t.settle(now, c, Unseen)
	}
}

// stopReading releases a connection's reader.
func (t *Table) stopReading(c *conn) {
	if c.reader != nil {
		t.held -= c.reader.Held()
	}
	c.reader = nil
	c.reading = readingDone
}
