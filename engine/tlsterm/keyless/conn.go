package keyless

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/stream"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
)

const (
	// handshakeTimeout is how long a device may take for its handshake after the hub's approval.
	handshakeTimeout = 30 * time.Second
	// maxQueueTime is how long a handshake waits for the site's CPU. After a longer wait, the device would be about
	// to give up. The hub then terminates the TLS instead, and moves the device to the site some minutes later.
	maxQueueTime = 2 * time.Second
	// maxBacklog limits the records that wait for a device to read them, in bytes.
	// Only the answers to the device's own key updates can reach this limit.
	maxBacklog = 128 << 10
	// maxHandshake bounds what a device sends in its handshake, in bytes. crypto/tls would keep a chain of 256 kB.
	maxHandshake = 2 * tlsproxy.MaxFirstFlight
)

var (
	errBacklog       = errors.New("the device does not read the answers to its key updates")
	errLongHandshake = errors.New("the device's handshake is too long")
)

// A Stream leads to the broker through the hub.
type Stream interface {
	netstack.Stream
	// Ask takes ownership of a question, and returns the answer. It fails if the stream ends first.
	Ask(question []byte) (answer []byte, err error)
	// ReportHandshake reports the end of the device's handshake, unless the device's first data has already shown that.
	// It takes ownership of an encoded [Report], which is nil unless the device was asked for a certificate.
	ReportHandshake(report []byte)
	// Err returns the error of TryRead once the stream has been reset, and nil before that. It consumes no bytes.
	Err() error
	// Interrupt makes the current or the next call of WaitRead return.
	Interrupt()
	// Handshaken is called after the device's handshake, with the sizes of its two directions.
	Handshaken(fromClient, toClient int, state *tls.ConnectionState)
	// Attach and Unacknowledged are used by the race between the tunnel and the direct path.
	Attach(client hosttcp.Conn)
	Unacknowledged() int
}

// A state says what a [Conn] does with the bytes.
//
//	greeting --> negotiating --> handshaking --> decrypting
//	    '-------------'--------> passing
type state uint8

const (
	// greeting lasts until the ClientHello is complete. The server's bytes, such as the
	// INFO line of NATS, pass unchanged.
	greeting state = iota
	// negotiating waits for the hub's answer. Nothing is sent to the device.
	negotiating
	handshaking
	decrypting
	// passing leaves all bytes as they are.
	passing
)

// A Conn stands in for the broker's end of one device's connection. It receives and sends the device's TLS records. If
// the hub approves, the stream carries the decrypted data. Otherwise the stream carries the records unchanged.
//
// The handshake is a coroutine of the goroutine that calls Send, so a Conn needs no goroutine of its own.
type Conn struct {
	Stream
	server *Server
	client netip.AddrPort
	// watcher is set before the first bytes.
	watcher *dialogue.Watcher

	// mu guards state. It is held while the stream is read in the state greeting.
	mu    sync.Mutex
	state state

	// These fields do not change from the state handshaking on. limit is the device's own limit on a record's content.
	transport *transport
	session   *tlsproxy.Conn
	limit     int

	// The goroutine that calls Send owns this group.
	flight  []byte // flight is owned, and has the device's bytes until the hub has answered.
	resume  func() (struct{}, bool)
	stop    func() // stop is nil unless the coroutine has been started.
	release func() // release is nil unless memory is reserved.
	report  func() // report sends the [Report] once. It is nil unless a report must precede the stream's first byte.
	err     error  // err is the result of the handshake, or io.EOF once the device's further bytes are ignored.

	// The goroutine that calls TryRead owns these fields.
	cutter     tlsproxy.RecordCutter
	hasSentEOF bool

	// firstMove runs at the first application data in either direction, or at a reset that comes earlier.
	firstMove sync.Once

	// hasBegun is set once the device has begun a handshake, and isReported once the hub has been told of its success.
	hasBegun, isReported atomic.Bool

	timeout    *time.Timer // timeout runs in the state handshaking.
	isTimedOut atomic.Bool
	// isComputing is set while the handshake waits for its turn on the CPU, or has that turn.
	isComputing atomic.Bool
}

// NewConn takes ownership of a client's new stream to the server.
func (s *Server) NewConn(to Stream, client netip.AddrPort) *Conn {
	return &Conn{Stream: to, server: s, client: client, watcher: dialogue.NewWatcher(func(ways.Outcome) {})}
}

// ShowContent makes the connection show its plaintext to a watcher. It must be called before any bytes pass.
func (c *Conn) ShowContent(w *dialogue.Watcher) { c.watcher = w }

func (c *Conn) current() state {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// enter changes the state, and wakes the reader.
func (c *Conn) enter(next state) {
	c.mu.Lock()
	c.state = next
	c.mu.Unlock()
	c.Interrupt()
}

func (c *Conn) beginNegotiation() { c.enter(negotiating) }

// takeTurn waits until the handshake may use the CPU. It fails if the connection has been reset meanwhile, or after
// maxQueueTime, which leaves the handshake to the hub.
func (c *Conn) takeTurn() error {
	c.isComputing.Store(true)
	timer := time.NewTimer(maxQueueTime)
	defer timer.Stop()
	select {
	case c.server.turns <- struct{}{}:
		return c.Err()
	case <-timer.C:
		c.isComputing.Store(false)
		return errUnservable
	}
}

// endTurn gives the CPU to the next handshake, if this handshake has the turn.
func (c *Conn) endTurn() {
	if c.isComputing.Swap(false) {
		<-c.server.turns
	}
}

// IsComputing reports whether the device is waiting for the site's CPU, and not for the tunnel.
func (c *Conn) IsComputing() bool { return c.isComputing.Load() }

func (c *Conn) recordLimit() int { return tlsproxy.RecordLimit(c.flight) }

// Send implements [netstack.Stream]. It blocks while the site waits for the hub's answer.
func (c *Conn) Send(b []byte) error {
	if c.current() == greeting && c.stop == nil && len(b) > 0 {
		c.begin(b[0])
	}
	switch c.current() {
	case passing:
		return c.Stream.Send(b)
	case greeting, negotiating:
		if c.stop == nil {
			return nil
		}
		c.flight = append(c.flight, b...)
	}
	c.transport.unread = b
	return c.advance()
}

// CloseWrite implements [netstack.Stream].
func (c *Conn) CloseWrite() error {
	if c.stop == nil {
		c.enter(passing)
	}
	if c.current() != passing {
		c.transport.isEnded = true
		if err := c.advance(); err != nil || c.current() != passing {
			return err
		}
	}
	return c.Stream.CloseWrite()
}

// begin starts the handshake if the device's first byte may be that of a ClientHello.
func (c *Conn) begin(first byte) {
	isWorthAsking := first == tlsproxy.HandshakeRecord && !c.server.isRefused()
	if isWorthAsking {
		if release, ok := c.server.cfg.Reserve(); ok {
			c.hasBegun.Store(true)
			c.release = release
			c.transport = new(transport)
			c.resume, c.stop = iter.Pull(c.handshake)
			return
		}
	}
	c.enter(passing)
}

// advance lets the handshake or the session consume the device's bytes. A failure resets the stream, which ends the
// other direction too.
func (c *Conn) advance() error {
	err := c.consume()
	if err != nil {
		c.Reset()
	}
	return err
}

func (c *Conn) consume() error {
	if c.current() != decrypting && c.err == nil {
		if _, needsMore := c.resume(); needsMore {
			return nil
		}
	}
	switch {
	case c.current() == passing:
		flight := c.flight
		c.flight = nil
		c.transport = nil
		c.releaseMemory()
		return c.Stream.Send(flight)
	case c.err == io.EOF: // RFC 8446 section 6.1 ignores what follows a close_notify.
		return nil
	case c.err != nil:
		return c.err
	}
	return c.decrypt()
}

// handshake runs attempts until the hub approves one, or until the connection must pass encrypted. It yields when it
// needs more bytes.
func (c *Conn) handshake(yield func(struct{}) bool) {
	for range stream.MaxQuestions {
		a := &attempt{conn: c, verdict: Declined}
		c.transport = &transport{unread: c.flight, await: func() error { return c.awaitDevice(a, yield) }}
		c.session = tlsproxy.NewServerConn(c.transport, a.config())
		err := c.session.Handshake(context.Background())
		c.endTurn()
		if a.verdict == Approved {
			c.finish(a, err)
			return
		}
		if a.verdict != Corrected {
			break
		}
	}
	c.session = nil
	c.enter(passing)
}

// awaitDevice is called when an attempt needs more of the device's bytes. It releases the first flight once the hub
// has approved.
func (c *Conn) awaitDevice(a *attempt, yield func(struct{}) bool) error {
	switch state := c.current(); {
	case state == greeting && len(c.flight) >= tlsproxy.MaxFirstFlight:
		return errUnservable
	case state == handshaking && c.transport.read > maxHandshake:
		return errLongHandshake
	case state == negotiating:
		if err := a.approve(); err != nil {
			return err
		}
		c.limit = c.recordLimit()
		c.flight = nil
		c.timeout = time.AfterFunc(handshakeTimeout, c.expire)
		c.enter(handshaking)
	}
	if !yield(struct{}{}) {
		return net.ErrClosed
	}
	return nil
}

func (c *Conn) expire() {
	c.isTimedOut.Store(true)
	c.Reset()
}

// finish records the result of a handshake that the hub has approved.
func (c *Conn) finish(a *attempt, err error) {
	if c.timeout != nil {
		c.timeout.Stop()
	}
	c.transport.await = nil
	if err != nil {
		c.err = c.explain(err)
		c.server.failed.Add(1)
		c.server.cfg.Failed(c.client, c.err)
		if c.current() == handshaking && IsAboutCertificate(err) {
			c.reportUnreadable()
		}
		return
	}
	c.transport.release()
	state := c.session.ConnectionState()
	c.server.opened.Add(1)
	c.server.active.Add(1)
	if state.DidResume {
		c.server.resumed.Add(1)
	}
	c.Handshaken(c.transport.read, c.transport.totalWritten(), &state)
	c.planReport(a.question.Profile, &state)
	c.watcher.Decrypt()
	c.enter(decrypting)
}

// explain names the cause of a failed handshake. The result is never io.EOF itself.
func (c *Conn) explain(err error) error {
	switch {
	case c.isTimedOut.Load():
		return system.ETIMEDOUT
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed):
		return fmt.Errorf("%w: %w", tlsproxy.ErrHandshakeAbandoned, io.ErrUnexpectedEOF)
	}
	return err
}

// contents has the buffers for the content of one record.
var contents = sync.Pool{New: func() any { return new([tlsproxy.MaxRecordContent]byte) }}

// decrypt passes on the contents of the device's complete records. A FIN after a complete record counts as a
// close_notify, because many clients send none.
func (c *Conn) decrypt() error {
	buffer := contents.Get().(*[tlsproxy.MaxRecordContent]byte)
	defer contents.Put(buffer)
	for {
		n, err := c.session.Read(buffer[:])
		switch {
		case c.transport.backlog() > maxBacklog:
			return errBacklog
		case n > 0:
			c.firstMove.Do(func() { c.server.hasClientBegun.Store(true) })
			c.watcher.AwaitTurn()
			c.watcher.ClientSent(dialogue.Content, buffer[:n])
			c.sendReport()
			if err := c.Stream.Send(buffer[:n]); err != nil {
				return err
			}
		case errors.Is(err, netstack.ErrWouldBlock):
			return nil
		case err == io.EOF:
			c.err = io.EOF
			c.watcher.ClientEnded()
			c.sendReport()
			return c.Stream.CloseWrite()
		default:
			return err
		}
	}
}

// TryRead implements [netstack.Stream].
func (c *Conn) TryRead(b []byte) (int, error) {
	c.mu.Lock()
	state := c.state
	if state == greeting {
		// The lock keeps data that follows an approval from being mistaken for the server's greeting.
		defer c.mu.Unlock()
		return c.Stream.TryRead(b)
	}
	c.mu.Unlock()
	switch state {
	case passing:
		return c.Stream.TryRead(b)
	case negotiating:
		return 0, c.whyUnreadable()
	}
	if n := c.transport.take(b); n > 0 {
		return n, nil
	}
	if state == handshaking {
		return 0, c.whyUnreadable()
	}
	if err := c.encrypt(b); err != nil {
		return 0, err
	}
	return c.transport.take(b), nil
}

// whyUnreadable returns the error of TryRead while the stream's bytes must wait for the handshake.
func (c *Conn) whyUnreadable() error {
	if err := c.Err(); err != nil {
		return err
	}
	return netstack.ErrWouldBlock
}

// encrypt reads the stream's next bytes into scratch, and writes them as TLS records.
// At the end of the stream, it writes a close_notify.
func (c *Conn) encrypt(scratch []byte) error {
	n, err := c.Stream.TryRead(scratch)
	if n > 0 {
		c.firstMove.Do(func() { c.server.hasServerBegun.Store(true) })
	}
	c.watcher.ServerSent(dialogue.Content, scratch[:n])
	if err == io.EOF && !c.hasSentEOF {
		c.watcher.ServerEnded()
		c.hasSentEOF = true
		return c.session.CloseWrite()
	}
	for content := range c.cutter.Records(scratch[:n], c.limit) {
		if _, err := c.session.Write(content); err != nil {
			return err
		}
	}
	return err
}

// Close implements [netstack.Stream].
func (c *Conn) Close() {
	if c.stop != nil {
		c.stop()
	}
	if c.timeout != nil {
		c.timeout.Stop()
	}
	if c.current() == decrypting {
		c.server.active.Add(-1)
	}
	c.releaseMemory()
	c.Stream.Close()
}

func (c *Conn) releaseMemory() {
	if c.release != nil {
		c.release()
		c.release = nil
	}
}
