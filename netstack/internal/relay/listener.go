package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
)

// ErrPaused is wrapped by the error of [Listener.Accept] once the listener is paused or closed.
var ErrPaused = errors.New("not listening")

// A Listener is a listener of the host that can be paused and resumed. While it is paused, the host
// refuses connections. On Linux a TCP socket stays bound and so keeps its port. Any other listener
// is closed, and opened again on Resume.
//
// Each Resume starts a new generation. Pause names a generation, so that a late failure of an old
// connection cannot pause the listener again.
type Listener struct {
	listen func(context.Context) (net.Listener, error)

	mu         sync.Mutex
	listener   net.Listener
	generation int
	paused     error // paused is the reason for the pause, or nil while listening.
}

// NewListener takes over first and pauses it. listen opens a replacement where one is needed.
func NewListener(first net.Listener, listen func(context.Context) (net.Listener, error)) *Listener {
	l := &Listener{listen: listen, listener: first}
	l.Pause(0, ErrPaused)
	return l
}

// Resume makes a paused listener accept connections, and returns the new generation.
func (l *Listener) Resume(ctx context.Context) (generation int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, err := l.startListening(ctx)
	if err != nil {
		return 0, err
	}
	l.listener = next
	l.paused = nil
	l.generation++
	return l.generation, nil
}

// Accept waits for a connection. After Pause, the error wraps ErrPaused and the reason.
func (l *Listener) Accept() (net.Conn, error) {
	l.mu.Lock()
	current := l.listener
	l.mu.Unlock()
	c, err := current.Accept()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil && l.paused != nil {
		err = fmt.Errorf("%w: %w", ErrPaused, l.paused)
	}
	return c, err
}

// Pause stops listening and resets the connections in the backlog. It does nothing if the
// generation has already ended.
func (l *Listener) Pause(generation int, reason error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.generation != generation || l.paused != nil {
		return
	}
	l.paused = reason
	l.stopListening()
}

// Close releases the port or the socket file.
func (l *Listener) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paused == nil {
		l.paused = net.ErrClosed
	}
	l.listener.Close()
}

// Addr returns the listener's address, even while it is paused.
func (l *Listener) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.listener.Addr()
}
