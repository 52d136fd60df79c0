// Package keylesstest has a stream between a site and its hub in memory.
package keylesstest

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"

	"sheaf/engine/split/hosttcp"
	"sheaf/netstack"
)

// A link is what the two ends share.
type link struct {
	mu      sync.Mutex
	changed chan struct{} // changed is closed and replaced at each change.
	isReset bool
}

// An End is one end of a stream. It has the methods that the site and the hub need.
type End struct {
	*link
	peer        *End
	readable    chan struct{}
	hasReported bool

	// These fields describe what the peer has sent.
	received    []byte
	read        int
	messages    [][]byte
	taken       int
	hasEOF      bool
	isAbandoned bool
}

// NewStream returns the two ends of a stream.
func NewStream() (site, hub *End) {
	l := &link{changed: make(chan struct{})}
	site = &End{link: l, readable: make(chan struct{}, 1)}
	hub = &End{link: l, readable: make(chan struct{}, 1)}
	site.peer, hub.peer = hub, site
	return site, hub
}

// change runs f under the lock, and wakes both ends.
func (e *End) change(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
	close(e.changed)
	e.changed = make(chan struct{})
	e.Interrupt()
	e.peer.Interrupt()
}

// Received returns all bytes and the number of messages that the peer has sent.
func (e *End) Received() (bytes string, messages int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return string(e.received), len(e.messages)
}

// TryRead implements [netstack.Stream].
func (e *End) TryRead(b []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := copy(b, e.received[e.read:])
	e.read += n
	switch {
	case n > 0:
		return n, nil
	case e.isReset:
		return 0, net.ErrClosed
	case e.hasEOF:
		return 0, io.EOF
	}
	return 0, netstack.ErrWouldBlock
}

// Err returns the error of TryRead after a reset, and otherwise nil.
func (e *End) Err() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isReset {
		return net.ErrClosed
	}
	return nil
}

// WaitRead implements [netstack.Stream].
func (e *End) WaitRead() error {
	<-e.readable
	return nil
}

// Interrupt makes WaitRead return.
func (e *End) Interrupt() {
	select {
	case e.readable <- struct{}{}:
	default:
	}
}

// Send implements [netstack.Stream].
func (e *End) Send(b []byte) error {
	e.change(func() { e.peer.received = append(e.peer.received, b...) })
	return nil
}

// CloseWrite implements [netstack.Stream].
func (e *End) CloseWrite() error {
	e.change(func() { e.peer.hasEOF = true })
	return nil
}

// Reset implements [netstack.Stream].
func (e *End) Reset() {
	e.change(func() {
		if !e.isReset {
			e.isReset = true
			e.peer.isAbandoned = len(e.peer.received) == 0 && !e.peer.hasEOF
		}
	})
}

// Close implements [netstack.Stream].
func (e *End) Close() {}

// Answer sends a message.
func (e *End) Answer(message []byte) {
	e.change(func() { e.peer.messages = append(e.peer.messages, append([]byte{}, message...)) })
}

// Ask sends a message, and returns the next one.
func (e *End) Ask(question []byte) ([]byte, error) {
	e.Answer(question)
	return e.next(context.Background(), false)
}

// NextQuestion returns the next message, or nil if bytes come first.
func (e *End) NextQuestion(ctx context.Context) ([]byte, error) { return e.next(ctx, true) }

func (e *End) next(ctx context.Context, endsAtBytes bool) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for ctx.Err() == nil {
		switch {
		case e.taken < len(e.messages):
			e.taken++
			return e.messages[e.taken-1], nil
		case endsAtBytes && len(e.received) > 0:
			return nil, nil
		case e.isReset || e.hasEOF:
			return nil, io.EOF
		}
		changed := e.changed
		e.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		e.mu.Lock()
	}
	return nil, ctx.Err()
}

// IsAbandoned reports whether the peer has reset the stream without a byte.
func (e *End) IsAbandoned() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isAbandoned
}

// HasDelivered reports true, because the link loses nothing.
func (e *End) HasDelivered() bool { return true }

// ReportHandshake sends a message, unless bytes or an end have been sent.
func (e *End) ReportHandshake(report []byte) {
	e.change(func() {
		if to := e.peer; len(to.received) == 0 && !to.hasEOF && !e.isReset {
			to.messages = append(to.messages, append([]byte{}, report...))
			e.hasReported = true
		}
	})
}

// HasReported reports whether ReportHandshake has sent its message.
func (e *End) HasReported() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.hasReported
}

// Handshaken does nothing.
func (e *End) Handshaken(int, int, *tls.ConnectionState) {}

// Attach does nothing.
func (e *End) Attach(hosttcp.Conn) {}

// Unacknowledged returns 0.
func (e *End) Unacknowledged() int { return 0 }
