package tlsproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/recordcipher"
	"sheaf/netstack/internal/relay"
)

var (
	errUnsaveable = errors.New("the TLS session's counters are not known")
	errNotAtRest  = errors.New("the TLS session has content that has not been read")
	errSaved      = errors.New("the TLS session has been left to the next process")
)

// A Conn is a session of crypto/tls that can be saved for [Resume]. One goroutine may read while another writes.
//
// crypto/tls reveals a session's first secrets in its key log, but neither its counters nor its key updates. A Conn
// therefore counts the records on the transport, and gives crypto/tls only one at a time. If crypto/tls asks for the
// next record without having returned content, the Conn decrypts its own copy of the last one to see what it was.
//
// That also keeps the input buffer of crypto/tls small, which would otherwise grow to about three of the largest records.
type Conn struct {
	session   *tls.Conn
	transport net.Conn
	// log is nil once the handshake has ended, and in the slim build.
	log     *handshakeLog
	canSave atomic.Bool

	// The reading goroutine owns this group.
	in     inbound
	unread recordBuffer
	// given counts the bytes of the current record that crypto/tls has got.
	given int
	// holdsContent is set while crypto/tls may have a rest of the last record's content.
	holdsContent bool
	isPaused     bool
	hasFailed    bool

	// isProcessing is set while crypto/tls has a whole record whose effect is not known.
	isProcessing atomic.Bool

	mu      sync.Mutex // mu guards the fields below.
	out     traffic
	isSaved bool
}

// NewServerConn is like [tls.Server].
func NewServerConn(transport net.Conn, cfg *tls.Config) *Conn {
	c := &Conn{transport: transport}
	if savesSessions {
		// This makes or rotates the ticket keys. Otherwise each copy of the settings would make keys of its own.
		_, _ = cfg.DecryptTicket(nil, tls.ConnectionState{})
	}
	c.session = tls.Server(recordTap{c}, c.beginLog(cfg))
	return c
}

// newClientConn is like [tls.Client].
func newClientConn(transport net.Conn, cfg *tls.Config) *Conn {
	c := &Conn{transport: transport}
	c.in.isClient = true
	c.session = tls.Client(recordTap{c}, c.beginLog(cfg))
	return c
}

// beginLog returns the settings for the handshake.
func (c *Conn) beginLog(cfg *tls.Config) *tls.Config {
	if !savesSessions {
		return cfg
	}
	c.log = new(handshakeLog)
	return c.log.attach(cfg)
}

// Handshake is like [tls.Conn.HandshakeContext]. It must be called once, before the other methods.
func (c *Conn) Handshake(ctx context.Context) error {
	err := c.session.HandshakeContext(ctx)
	if savesSessions {
		c.endLog(err == nil)
	}
	if err == nil {
		c.dropRecord()
	}
	return err
}

// endLog finds the secrets and the counters after a complete handshake, and erases the log after any.
func (c *Conn) endLog(isComplete bool) {
	if isComplete {
		suite := recordcipher.Find(c.session.ConnectionState().CipherSuite)
		var isKnown bool
		c.in.traffic, c.out, isKnown = c.log.begin(suite, c.in.isClient, c.unread.record())
		c.canSave.Store(isKnown)
	}
	c.log.erase()
	c.log = nil
}

// ConnectionState is [tls.Conn.ConnectionState].
func (c *Conn) ConnectionState() tls.ConnectionState { return c.session.ConnectionState() }

// Read is like [tls.Conn.Read], but returns the content of at most one record.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.session.Read(b)
	switch {
	case n > 0:
		c.holdsContent = true
		if c.hasGivenRecord() {
			c.in.Number++
			c.dropRecord()
		}
	case err == io.EOF:
		c.in.IsClosed = true
	case err != nil && !errors.Is(err, relay.ErrWouldBlock) && !errors.Is(err, os.ErrDeadlineExceeded):
		c.hasFailed = true
	}
	return n, err
}

// readRest reads what is left of the last record's content, without waiting.
func (c *Conn) readRest(b []byte) int {
	c.isPaused = true
	n, _ := c.Read(b) // crypto/tls repeats a permanent error on the next call.
	c.isPaused = false
	return n
}

// Write is [tls.Conn.Write].
func (c *Conn) Write(b []byte) (int, error) { return c.session.Write(b) }

// CloseWrite is [tls.Conn.CloseWrite].
func (c *Conn) CloseWrite() error {
	err := c.session.CloseWrite()

	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.IsClosed = true
	return err
}

// CanSave reports whether the handshake is complete, and the secrets and counters are known.
// It may be called at any time.
func (c *Conn) CanSave() bool { return savesSessions && c.canSave.Load() }

// Save returns the state of a session whose reader waits for the transport or has ended, and the bytes that have been
// read from the transport ahead of that state. Those are borrowed from c. All further writes fail.
func (c *Conn) Save() (saved *carryover.TLS, unread []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isSaved = true
	switch {
	case !c.CanSave():
		return nil, nil, errUnsaveable
	case c.holdsContent:
		return nil, nil, errNotAtRest
	}

	saved = savedSession(&c.in, &c.out)
	saved.HasFailed = c.hasFailed
	return saved, c.unread.bytes, nil
}

// parts returns the parts of a base with those of the session, whose state complete may add to.
func (c *Conn) parts(base carryover.Conn, complete func(*carryover.End)) []carryover.Part {
	if !c.CanSave() {
		return nil
	}
	return carryover.PartsOf(base, carryover.SaveFunc(func(to carryover.Slot) error {
		saved, unread, err := c.Save()
		if err != nil {
			return err
		}

		to.Own.TLS = saved
		to.Own.Unread = append(to.Own.Unread, unread...)
		complete(to.Own)
		return nil
	}))
}

func (c *Conn) hasGivenRecord() bool { return c.given == recordSize(c.unread.bytes) }

func (c *Conn) dropRecord() {
	c.unread.drop()
	c.given = 0
	c.isProcessing.Store(false)
}

// noteEmptyRecord accounts for the current record, which has given the reader no content.
func (c *Conn) noteEmptyRecord() {
	defer c.dropRecord()
	if c.log != nil {
		c.log.received.note(c.unread.record())
		return
	}
	if !savesSessions || !c.CanSave() {
		return
	}

	defer c.in.dropKeys()
	if data, err := c.in.take(c.unread.record()); err != nil || len(data) > 0 {
		c.canSave.Store(false)
	}
}

// noteWritten accounts for what crypto/tls writes. After the handshake, each write is one record.
func (c *Conn) noteWritten(b []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.isSaved:
		return errSaved
	case c.log != nil:
		c.log.written = append(c.log.written, b...)
	case !savesSessions || !c.CanSave():
	case len(b) != recordSize(b):
		c.canSave.Store(false)
	case c.mayBeKeyUpdate(b):
		c.canSave.CompareAndSwap(true, c.followKeyUpdate(b) == nil)
	default:
		c.out.Number++
	}
	return nil
}

// keyUpdateSize is the size of the record in which crypto/tls sends a KeyUpdate. One byte is the inner type.
const keyUpdateSize = recordHeaderSize + messageHeaderSize + 1 + 1 + recordcipher.TagLen

// mayBeKeyUpdate reports whether an outbound record must be decrypted. crypto/tls updates its keys only on request.
// If it ever did so by itself, the saved number would exceed all that the saved secret has used, and the session would
// fail without repeating a nonce.
func (c *Conn) mayBeKeyUpdate(record []byte) bool {
	return len(record) == keyUpdateSize && c.out.suite.TLS13 && c.isProcessing.Load()
}

// followKeyUpdate counts a record of that size, and updates the secret if it has a KeyUpdate. The caller holds mu.
func (c *Conn) followKeyUpdate(record []byte) error {
	defer c.out.dropKeys()
	own := [keyUpdateSize]byte(record)
	kind, _, err := c.out.open(own[:])
	if err != nil || kind != HandshakeRecord {
		return err
	}
	return c.out.update()
}

// A recordTap is the transport of a [Conn] as crypto/tls sees it.
type recordTap struct{ conn *Conn }

// Read returns no bytes beyond the end of the current record.
func (t recordTap) Read(b []byte) (int, error) {
	c := t.conn
	c.holdsContent = false
	if c.hasGivenRecord() {
		c.noteEmptyRecord()
	}
	if c.isPaused {
		return 0, relay.ErrWouldBlock
	}

	var n int
	if c.given < len(c.unread.bytes) {
		n = copy(b, c.unread.bytes[c.given:])
	} else {
		// The read uses the buffer of crypto/tls, so that a connection needs no other while it waits.
		var err error
		n, err = c.transport.Read(c.unread.clip(b))
		if n == 0 {
			return 0, err
		}
		c.unread.add(b[:n])
	}

	n = min(n, recordSize(c.unread.bytes)-c.given)
	c.given += n
	if c.hasGivenRecord() {
		c.isProcessing.Store(true)
	}
	return n, nil
}

// Write counts a record even if the transport fails, because a part of it may have left.
func (t recordTap) Write(b []byte) (int, error) {
	if err := t.conn.noteWritten(b); err != nil {
		return 0, err
	}
	return t.conn.transport.Write(b)
}

// Close is called to interrupt a handshake.
func (t recordTap) Close() error { return t.conn.transport.Close() }

func (t recordTap) LocalAddr() net.Addr  { return t.conn.transport.LocalAddr() }
func (t recordTap) RemoteAddr() net.Addr { return t.conn.transport.RemoteAddr() }

// SetWriteDeadline does nothing. crypto/tls allows a close_notify five seconds, after which the
// data that is queued for a slow host would be lost in a reset.
func (recordTap) SetWriteDeadline(time.Time) error { return nil }
func (recordTap) SetReadDeadline(time.Time) error  { return nil }
func (recordTap) SetDeadline(time.Time) error      { return nil }
