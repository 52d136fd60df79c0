package keyless

import (
	"crypto/tls"
	"io"
	"sync"
	"time"
)

// This file has the part of a Conn that tells the hub how the device's handshake has ended.

// reportDelay is how long the site waits for a device's first bytes, which tell the hub for free that its handshake
// has ended.
const reportDelay = 250 * time.Millisecond

// planReport tells the hub of the handshake's end, unless the device's first bytes soon do. A [Report] is always sent,
// and waits only so that it can share a frame with those bytes.
func (c *Conn) planReport(manner *Manner, state *tls.ConnectionState) {
	switch {
	case manner == nil:
	case manner.AsksForCertificate:
		report := AppendReport(nil, ReportOf(state.PeerCertificates))
		c.report = sync.OnceFunc(func() { c.ReportHandshake(report) })
		time.AfterFunc(c.server.reportWait(), c.report)
	default:
		time.AfterFunc(c.server.reportWait(), func() { c.ReportHandshake(nil) })
	}
}

// sendReport sends the [Report] if one is due.
func (c *Conn) sendReport() {
	if c.report != nil {
		c.report()
		c.report = nil
	}
}

// reportUnreadable tells the hub that the handshake has failed on the device's certificate. A reset would discard that
// report, so the connection ignores the device until the hub or the handshake's timeout resets it.
func (c *Conn) reportUnreadable() {
	c.ReportHandshake(AppendReport(nil, Unreadable))
	c.timeout.Reset(handshakeTimeout)
	c.err = io.EOF
}

// Reset implements [netstack.Stream]. The hub takes a bare reset for a failed handshake. A stream without content is
// therefore closed first if the handshake has succeeded, as it has for a check of the port.
func (c *Conn) Reset() {
	if c.current() == decrypting {
		c.firstMove.Do(func() { _ = c.Stream.CloseWrite() }) // It fails only if the stream has ended.
	}
	c.Stream.Reset()
}
