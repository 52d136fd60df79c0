package relay

import "time"

const (
	// No TCP stack signals every acknowledgement, so a flush polls at an interval that doubles between these bounds.
	minFlushPoll, maxFlushPoll = time.Millisecond, time.Second
	// stallTimeout is how long a receiver may take no bytes before a reset overtakes them. A slow reader opens its
	// window in large steps.
	stallTimeout = 2 * time.Minute
)

// A Flusher is a connection whose Reset discards the bytes that are still on their way.
type Flusher interface {
	// Flush waits until a Reset would discard none of the bytes that were sent, or until the receiver has stopped
	// taking them. A Reset makes it return.
	Flush()
}

// Flush flushes a stream if it is a [Flusher]. Any other stream must make its reset follow its bytes. A stream that
// wraps another must therefore pass Flush on.
func Flush(s Stream) {
	if f, ok := s.(Flusher); ok {
		f.Flush()
	}
}

// A Backlog is what a TCP connection has yet to deliver.
type Backlog struct {
	// Bytes counts those that a reset would discard.
	Bytes int
	// Retransmits is set while the network loses them. That is no stall, and TCP has a timeout of its own for it.
	Retransmits bool
}

// AwaitDelivery implements [Flusher] for a TCP connection. It reads the backlog again when changed has a token, which
// may be nil, and returns when reset is closed.
func AwaitDelivery(read func() Backlog, changed, reset <-chan struct{}) {
	backlog := read()
	movedAt := time.Now()
	isDelivering := func() bool { return backlog.Bytes > 0 && time.Since(movedAt) < stallTimeout }
	for pause := minFlushPoll; isDelivering(); pause = min(2*pause, maxFlushPoll) {
		select {
		case <-time.After(pause):
		case <-changed:
		case <-reset:
			return
		}
		before := backlog
		backlog = read()
		if backlog.Bytes != before.Bytes || backlog.Retransmits {
			movedAt = time.Now()
		}
	}
}
