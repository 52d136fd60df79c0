package tlsproxy

import (
	"context"
	"crypto/tls"
	"net/netip"
	"sync"
	"time"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// A LateBackend is an unencrypted backend that is opened only when it is needed, because opening it
// costs bytes on the link. That is after the client's handshake, or earlier if the client is silent
// and may be waiting for the INFO line of a NATS server.
type LateBackend struct {
	Open   func() (relay.Stream, error)
	Memory *budget.Budget

	infoEnd
	stream  relay.Stream
	opening sync.Once
	openErr error
	greeted chan struct{} // It is closed when the greeting no longer reads from the backend.

	mu    sync.Mutex // mu orders the greeting with the client's first bytes.
	spoke bool
}

// A handshakeObserver is a backend that accounts for the bytes of its client's handshake.
type handshakeObserver interface {
	Handshaken(fromClient, toClient int, state *tls.ConnectionState)
}

// Accept is like the function [Accept]. If it succeeds, b is the open end to splice the session to.
func (b *LateBackend) Accept(
	ctx context.Context, s *Server, client relay.Stream, from, to netip.AddrPort,
) (*Session, error) {
	b.greeted = make(chan struct{})
	timer := time.AfterFunc(greetingDelay, func() { b.greet(client) })
	endGreeting := sync.OnceFunc(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.spoke = true
		if timer.Stop() {
			close(b.greeted)
		}
	})
	session, err := Accept(ctx, s, watchedStream{client, endGreeting}, from, to)
	endGreeting()
	if err != nil {
		b.opening.Do(func() { b.openErr = err })
		if b.openErr == nil {
			b.Reset()
			<-b.greeted
			b.Close()
		}
		return nil, err
	}
	if err := b.open(); err != nil {
		s.active.Add(-1)
		client.Reset()
		return nil, err
	}
	session.cutter = new(RecordCutter)
	if observer, ok := b.stream.(handshakeObserver); ok {
		observer.Handshaken(session.raw.read, session.raw.written, new(session.conn.ConnectionState()))
	}
	return session, nil
}

func (b *LateBackend) open() error {
	b.opening.Do(func() {
		b.stream, b.openErr = b.Open()
		b.End = relay.StreamEnd{Stream: b.stream}
		b.clientTLS = true
	})
	return b.openErr
}

// greet passes the server's INFO line to a client that is still silent.
func (b *LateBackend) greet(client relay.Stream) {
	defer close(b.greeted)
	if b.open() != nil {
		return
	}
	b.readStart(b.Memory)
	b.mu.Lock()
	defer b.mu.Unlock()
	if info, _ := cutInfo(b.unread); info != nil && !b.spoke {
		b.drop = true
		_ = client.Send(info.withoutURLs().line(true)) // The handshake notices a broken stream.
	}
}

// Receive implements relay.End.
func (b *LateBackend) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	<-b.greeted
	return b.infoEnd.Receive(memory)
}
