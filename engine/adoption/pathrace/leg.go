package pathrace

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/ways/dialogue"
	"sheaf/internal/base/carryover"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// replySize is how many of the server's first bytes a leg reads ahead.
const replySize = 2 << 10

// A Stream is one side of a relayed connection.
type Stream interface {
	netstack.Stream
	// Flush waits until a reset would discard none of the bytes that were sent.
	Flush()
}

// A Leg is a connection to the server, on either path. If the tunnel could not carry the connection to the server,
// TryRead returns [netstack.ErrNoAnswer].
type Leg interface {
	Stream
	carryover.Saver
	// Unacknowledged returns how many bytes may still be on their way.
	Unacknowledged() int
	// KeepsOrder reports whether the tunnel itself keeps the client's later legs behind this one, as split mode does.
	KeepsOrder() bool
	// Attach lets a leg that has been chosen follow the state of the client's connection.
	Attach(client hosttcp.Conn)
	// ShowContent makes a leg that terminates the client's TLS show the plaintext to a watcher.
	ShowContent(*dialogue.Watcher)
	// IsComputing reports whether the leg waits for the site's own CPU. Its silence then says nothing about the tunnel.
	IsComputing() bool
}

// A leg is one attempt's connection to the server. The race's goroutine owns it until the race has ended.
type leg struct {
	// stream is nil until the dial has succeeded.
	stream Leg
	cancel context.CancelFunc

	// given counts the client's bytes that have been passed to stream. isClosed is set once the
	// client's FIN has been passed on too.
	given    int
	isClosed bool
	// askedAt is when the leg connected, or was given its first bytes.
	askedAt time.Duration
	// written is closed when the last write has returned. It is nil before the first.
	written chan struct{}

	// isReset is set by the first reset of a tunnel leg, which any goroutine may cause.
	isReset atomic.Bool

	// replied is closed once reply or err is set.
	replied chan struct{}
	reply   []byte // reply is owned.
	err     error
	// repliedAt is when reply or err was set.
	repliedAt time.Duration
}

// readReply waits for the server's first bytes, or for the end of the leg.
func (l *leg) readReply(stream netstack.Stream, clock func() time.Duration) {
	defer close(l.replied)
	defer func() { l.repliedAt = clock() }()
	b := make([]byte, replySize)
	n, err := read(stream, b)
	l.reply = b[:n]
	l.err = err
}

// read waits for bytes or an error.
func read(stream netstack.Stream, b []byte) (int, error) {
	for {
		n, err := stream.TryRead(b)
		if !errors.Is(err, netstack.ErrWouldBlock) {
			return n, err
		}
		if err := stream.WaitRead(); err != nil {
			return 0, err
		}
	}
}

func (l *leg) isWriting() bool { return l.written != nil && !isClosed(l.written) }

// awaitWrite returns once no write is running.
func (l *leg) awaitWrite() {
	if l.written != nil {
		<-l.written
	}
}

// write passes bytes to the stream, and then closes the stream's sending side if eof is set. It ignores errors, because
// readReply detects a broken leg.
func (l *leg) write(b []byte, eof bool) {
	if len(b) > 0 && l.stream.Send(b) != nil {
		return
	}
	if eof {
		_ = l.stream.CloseWrite()
	}
}

// abort stops a leg's dial, or resets its connection. The leg must still be discarded.
func (l *leg) abort() {
	l.cancel()
	if l.stream != nil {
		l.stream.Reset()
	}
}

// discard ends a leg that has not been chosen. The leg may be nil.
func (l *leg) discard() {
	if l == nil {
		return
	}
	l.abort()
	if l.stream != nil {
		<-l.replied
		l.awaitWrite()
		l.stream.Close()
	}
}

// causeOf returns what the error of a tunnel leg says about the server.
func causeOf(err error) Cause {
	switch {
	case errors.Is(err, netstack.ErrNoAnswer), errors.Is(err, system.ETIMEDOUT):
		return CauseSilent
	case errors.Is(err, system.ECONNREFUSED):
		return CauseRefused
	case errors.Is(err, system.EHOSTUNREACH), errors.Is(err, system.ENETUNREACH):
		return CauseUnreachable
	case errors.Is(err, netstack.ErrFull):
		return CauseFull
	}
	return CauseClosed
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
