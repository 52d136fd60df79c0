package relay

import (
	"errors"
	"net"
	"net/netip"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
)

// A Stream is the tunnel side of a relayed connection. One goroutine may read while another writes.
// Reading is split into two calls so that an idle connection needs no buffer.
type Stream interface {
	// TryRead copies bytes that have arrived into b without waiting. It returns either bytes or an
	// error: ErrWouldBlock if there are none yet, or io.EOF after the other side's CloseWrite.
	TryRead(b []byte) (int, error)

	// WaitRead blocks until TryRead may have a new result. It must not miss bytes that arrived
	// after the last TryRead, and it may return early.
	WaitRead() error

	Sender
}

// A Sender holds the methods that [Stream] and [End] share. If Send or CloseWrite fails, the connection has broken:
// reading yields the bytes that had arrived, and then ends. One that fails for a reason of its own must reset itself.
type Sender interface {
	// Send writes all of b, and waits while the receiver is behind. b is borrowed until it returns.
	Send(b []byte) error

	// CloseWrite ends the sending direction after the bytes already sent.
	CloseWrite() error

	// Reset aborts the connection and makes blocked calls return. It may be called at any time,
	// concurrently and repeatedly.
	Reset()

	// Close releases the connection. Bytes already sent are still delivered unless it was reset.
	// It is called once, and only Reset may follow it.
	Close()
}

// A Request is a client's attempt to connect. It must be answered once, by Accept or Refuse.
type Request interface {
	// Addrs returns the client's address and the address that it wants to reach.
	Addrs() (client, server netip.AddrPort)

	// Accept completes the connection. It may wait for the client.
	Accept() (Stream, error)

	// Refuse turns the client away. If the reason wraps ECONNREFUSED, the client should see a
	// refusal. If it wraps ErrNoAnswer, the client should see nothing, and otherwise an unreachable host.
	Refuse(reason error)
}

// ErrNoAnswer is the reason for leaving a client's SYN unanswered, so that the client repeats it.
var ErrNoAnswer = errors.New("the server has not answered")

// ErrWouldBlock is returned by TryRead when no bytes have arrived. It is a temporary net.Error,
// which crypto/tls lets its caller retry.
var ErrWouldBlock net.Error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "no data available yet" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// StreamEnd makes an [End] of a stream.
type StreamEnd struct{ Stream }

// Receive implements [End].
func (e StreamEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	for {
		c := memory.Chunk()
		n, err := e.TryRead(c.Bytes)
		if n > 0 {
			return c, n, nil
		}
		memory.Put(c)
		if errors.Is(err, ErrWouldBlock) {
			err = e.WaitRead()
		}
		if err != nil {
			return nil, 0, err
		}
	}
}

// Flush implements [End].
func (e StreamEnd) Flush() { Flush(e.Stream) }

// Parts implements [carryover.Saver].
func (e StreamEnd) Parts() []carryover.Part { return carryover.PartsOf(e.Stream) }

func (StreamEnd) backlog() Backlog { return Backlog{} }
