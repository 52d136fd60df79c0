package pathrace

import (
	"sync/atomic"
	"time"

	"sheaf/netstack"
)

// answerTime is how long a client has to answer the last bytes before it is reset.
const answerTime = 200 * time.Millisecond

// A clientEnd is a client's connection that delays a reset until answerTime after the last bytes were sent. With TLS,
// libmosquitto reconnects if a read fails with the reset, but exits if a write does, such as the write of a PUBACK.
type clientEnd struct {
	netstack.Stream // Stream wraps host, and shows its bytes to the watcher.
	host            Stream
	clock           func() time.Duration
	sentAt          atomic.Int64 // sentAt is zero until bytes have been sent.
}

// Send implements [netstack.Stream].
func (e *clientEnd) Send(b []byte) error {
	err := e.Stream.Send(b)
	if err == nil {
		e.sentAt.Store(int64(e.clock()))
	}
	return err
}

// Flush implements [Stream].
func (e *clientEnd) Flush() { e.host.Flush() }

// Reset implements [netstack.Stream]. It blocks for up to answerTime.
func (e *clientEnd) Reset() {
	if sentAt := time.Duration(e.sentAt.Load()); sentAt != 0 {
		time.Sleep(sentAt + answerTime - e.clock())
	}
	e.Stream.Reset()
}
