package logins

import (
	"time"

	"sheaf/parsers/tls"
)

// This file follows a TLS handshake that stays encrypted, from the server's hello on. A server sees the client's
// certificate only in the client's second flight, so its hello does not show that it accepts the client.

const (
	// hiddenAlert is the length of an alert in TLS 1.3 (RFC 8446 section 5.2). No answer to a login is that short.
	hiddenAlert = 2 + 1 + 16
	// handshakeTime is how long after the client's hello a close can still belong to the handshake.
	handshakeTime = 30 * time.Second
)

// recordType returns the content type if b begins with a TLS record (RFC 8446 section 5.1), and otherwise 0.
func recordType(b []byte) tls.Name {
	if len(b) < 2 || b[0] < byte(tls.ChangeCipherSpec) || b[0] > byte(tls.ApplicationData) || b[1] != 3 {
		return 0
	}
	return tls.Name(b[0])
}

// indexOfAlert returns the offset of the first alert among the TLS records with which b begins, or -1.
func indexOfAlert(b []byte) int {
	var headers tls.HeaderScanner
	for end, h := range headers.Scan(b) {
		name := recordType(h[:])
		if name == 0 {
			break
		}
		if name == tls.Alert || (name == tls.ApplicationData && h.FragmentLen() == hiddenAlert) {
			return end - tls.HeadLen
		}
	}
	return -1
}

// readServerHello follows the server's first flight. A client's last failure stands until an attempt gets further.
func (t *Table) readServerHello(now time.Duration, c *conn) {
	if c.client == nil {
		t.attach(now, c, "", false)
	}
	c.login = loginHidden
	c.handshake = handshakeAwaitsClient
	if c.client.Result != Aborted {
		t.record(now, c, Unseen)
	}
}

// followHandshake follows the later bytes of either host, which are borrowed for the call.
func (t *Table) followHandshake(now time.Duration, c *conn, from host, b []byte) {
	switch {
	case c.handshake == handshakeNone, c.login != loginHidden:
	case from == theClient && indexOfAlert(b) >= 0:
		c.handshake = handshakeLeft
	case from == theClient:
		c.handshake = max(c.handshake, handshakeAwaitsServer)
	case c.handshake == handshakeAwaitsClient:
	case indexOfAlert(b) != 0:
		c.handshake = handshakeNone
		t.settle(now, c, Unseen)
	case c.closing.isOpen() && c.awaitsAcceptance(now):
		t.settle(now, c, Aborted)
	}
}

// awaitsAcceptance reports whether the client has just done its part of the handshake,
// and the server has sent nothing since.
func (c *conn) awaitsAcceptance(now time.Duration) bool {
	return c.login == loginHidden && c.handshake == handshakeAwaitsServer && now-c.askedAt < handshakeTime
}
