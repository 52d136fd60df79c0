package keyless

import (
	"crypto/tls"
	"io"
	"sync"
	"time"
)

// This file has the methods of Conn that report to the hub how the device's handshake has ended.

// reportDelay is how long the site waits for a device's first data before it reports the end of the handshake.
// That data shows the hub the same without an extra frame.
const reportDelay = 250 * time.Millisecond

// planReport schedules the report of the handshake's end, which the device's first data makes unnecessary.
// A [Report] of a certificate is always sent, and waits only so that it can share a frame with that data.
func (c *Conn) planReport(profile Profile, state *tls.ConnectionState) {
	var report []byte
	if profile.AsksForCertificate {
		report = AppendReport(nil, ReportOf(state.PeerCertificates))
	}
	send := sync.OnceFunc(func() {
		c.ReportHandshake(report)
		c.isReported.Store(true)
	})

	if report != nil {
		c.report = send
	}
	time.AfterFunc(c.server.reportWait(), send)
}

// sendReport precedes the stream's first byte or its end. It sends the [Report] if one is due.
func (c *Conn) sendReport() {
	if c.report != nil {
		c.report()
		c.report = nil
	}
	c.isReported.Store(true)
}

// reportUnreadable reports to the hub that the handshake has failed on the device's certificate. A reset would discard
// that report, so the connection ignores the device until the hub or the handshake's timeout resets it.
func (c *Conn) reportUnreadable() {
	c.ReportHandshake(AppendReport(nil, Unreadable))
	c.timeout.Reset(handshakeTimeout)
	c.err = io.EOF
}

// Reset implements [netstack.Stream]. The hub treats a reset without any data as a failed handshake. If the handshake
// has succeeded and no data has followed, as in a health check, Reset therefore closes the stream first.
func (c *Conn) Reset() {
	if c.current() == decrypting {
		c.firstMove.Do(func() { _ = c.Stream.CloseWrite() }) // It fails only if the stream has ended.
	}
	c.Stream.Reset()
}
