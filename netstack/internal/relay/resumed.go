package relay

import (
	"io"
	"net"
	"sync/atomic"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/system"
)

// A Resumed is the base of an end that the gateway's previous process has left. It first passes on the bytes that were
// on their way to and from that base.
type Resumed struct {
	Stream
	isClosed bool
	// inputErr follows unread, unless the base has further bytes.
	inputErr error
	// chain and identity are only saved again.
	chain    [][]byte
	identity *carryover.Identity

	// The reading goroutine owns these two fields.
	unread   []byte
	hasBegun bool

	// writing has a token during each write, and guards unsent and hasCaughtUp. A write can block for long, and virtual
	// time would stand still while another waited for a mutex.
	writing     chan struct{}
	unsent      []byte
	hasCaughtUp bool
	// owed is the length of unsent, for the callers that must not wait for a blocked write.
	owed atomic.Int64
}

// Resume takes ownership of a base, and of the saved bytes. The base is nil if its connection has ended.
func Resume(base Stream, saved *carryover.End) *Resumed {
	if base == nil {
		base = endedStream{}
	}
	r := &Resumed{
		Stream: base, isClosed: saved.IsClosed, unread: saved.Unread, unsent: saved.Unsent,
		writing: make(chan struct{}, 1),
		chain:   saved.Chain, identity: saved.Identity,
	}
	r.owed.Store(int64(len(r.unsent)))

	switch {
	case saved.TLS != nil && saved.TLS.In.IsClosed: // RFC 8446 section 6.1 ignores what follows a close_notify.
		r.unread = nil
		r.inputErr = io.EOF
	case saved.IsBroken:
		r.inputErr = system.ECONNRESET
	}
	return r
}

// TryRead implements [Stream].
func (r *Resumed) TryRead(b []byte) (int, error) {
	// Nothing is sent before the first read, because the gateway may yet decline the relay.
	// Nothing waits for the first write either, which may never come.
	if !r.hasBegun {
		r.hasBegun = true
		go r.Send(nil)
	}

	if len(r.unread) > 0 {
		n := copy(b, r.unread)
		r.unread = r.unread[n:]
		return n, nil
	}
	r.unread = nil
	if r.inputErr != nil {
		return 0, r.inputErr
	}
	return r.Stream.TryRead(b)
}

// Send implements [Stream].
func (r *Resumed) Send(b []byte) error {
	r.writing <- struct{}{}
	defer func() { <-r.writing }()
	if err := r.catchUp(); err != nil || len(b) == 0 {
		return err
	}
	return r.Stream.Send(b)
}

// catchUp sends the saved bytes once. It also does so if there are none, because a stream of split mode may hold bytes
// of its own for which its writer was blocked. The caller holds the token.
func (r *Resumed) catchUp() error {
	if r.hasCaughtUp || r.isClosed {
		return nil
	}
	r.hasCaughtUp = true

	err := r.Stream.Send(r.unsent)
	r.unsent = nil
	r.owed.Store(0)
	return err
}

// CloseWrite implements [Stream]. The relay's other end repeats an end of file that the base has already been given.
func (r *Resumed) CloseWrite() error {
	if r.isClosed {
		return nil
	}
	if err := r.Send(nil); err != nil {
		return err
	}
	return r.Stream.CloseWrite()
}

// Flush implements [Flusher].
func (r *Resumed) Flush() {
	_ = r.Send(nil) // The caller resets the connection in any case.
	Flush(r.Stream)
}

// Parts implements [carryover.Saver].
func (r *Resumed) Parts() []carryover.Part {
	return carryover.PartsOf(r.Stream, carryover.SaveFunc(func(to carryover.Slot) error {
		to.Own.IsClosed = r.isClosed
		to.Own.Chain = r.chain
		to.Own.Identity = r.identity
		_ = r.Send(nil) // Only a base that has ended fails, and it has no use for the bytes.
		return nil
	}))
}

// Owed returns how many saved bytes the base has yet to be given.
func (r *Resumed) Owed() int { return int(r.owed.Load()) }

// End returns the end for a stream that lies on top of r.
func (r *Resumed) End(top Stream) End { return resumedEnd{StreamEnd{top}, r} }

// A resumedEnd shows the backlog of its base to a drain.
type resumedEnd struct {
	StreamEnd
	base *Resumed
}

func (e resumedEnd) backlog() (b Backlog) {
	owed := e.base.Owed() // Bytes that move on meanwhile count twice, instead of not at all.
	if socket, ok := e.base.Stream.(*SocketStream); ok {
		b = socket.backlog()
	}
	b.Bytes += owed
	return b
}

// An endedStream stands in for a base whose connection has ended.
type endedStream struct{}

func (endedStream) TryRead([]byte) (int, error) { return 0, io.EOF }
func (endedStream) WaitRead() error             { return nil }
func (endedStream) Send([]byte) error           { return net.ErrClosed }
func (endedStream) CloseWrite() error           { return net.ErrClosed }
func (endedStream) Reset()                      {}
func (endedStream) Close()                      {}

// The stream is its own part, which has no state. Its reader never waits.

func (s endedStream) Parts() []carryover.Part { return []carryover.Part{s} }
func (endedStream) Freeze(func())             {}
func (endedStream) Save(carryover.Slot) error { return nil }
