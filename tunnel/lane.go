package tunnel

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/internal/socket"
)

// A stream is what a carrier gives to a lane.
type stream interface {
	io.Reader
	io.Writer
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
	// close ends the stream behind what was written, without waiting for it, and
	// tells the other end why, if the carrier can.
	close(why Reason) error
	// stopped returns why the other end takes no more, ReasonClosed where it did not
	// say.
	stopped() Reason
	// abort ends both directions at both ends at once, and never blocks.
	abort(Reason)
}

// A Lane is one reliable, ordered byte stream in each direction between two
// gateways, of one class, for one epoch. One goroutine may read while another
// one writes; every other method may be called at any time. Whoever got it from
// [Peer.Lane] owns it and must Close or Reset it, or take the next one.
type Lane struct {
	peer      *Peer
	conn      connection
	stream    stream
	class     Class
	epoch     uint64     // It is the initiator's number for the lane.
	datagrams *Datagrams // It is nil if the lane has none.
	ended     atomic.Pointer[laneEnd]
}

// laneEnd is why a lane is over, the same for every call that follows.
type laneEnd struct{ err error }

// Read reads up to len(p) bytes as soon as there is one. The error is io.EOF
// where the other end has closed the lane, or declined it without a reason,
// [os.ErrDeadlineExceeded] after the read deadline, with which the lane stays
// usable, and otherwise a *[PeerError] that matches [ErrReset] or, after a Close at
// this end, [ErrClosed].
func (l *Lane) Read(p []byte) (int, error) {
	if end := l.ended.Load(); end != nil {
		return 0, l.peerError("read", end.err)
	}
	n, err := l.stream.Read(p)
	if n > 0 {
		l.peer.activity.dataArrived()
	}
	if err != nil {
		err = l.failed("read", err)
	}
	return n, err
}

// Write sends p, which is borrowed until it returns. It blocks while the network
// or the other end's reader cannot take more. After the write deadline the error
// is [os.ErrDeadlineExceeded]: the first n bytes will be delivered, the lane
// stays usable and the rest may be written later. Other errors are as for Read.
func (l *Lane) Write(p []byte) (int, error) {
	if end := l.ended.Load(); end != nil {
		return 0, l.peerError("write", end.err)
	}
	n, err := l.stream.Write(p)
	if err != nil {
		err = l.failed("write", err)
	}
	return n, err
}

// SetReadDeadline ends reads at t, also one that is blocked now. The zero time
// is never.
func (l *Lane) SetReadDeadline(t time.Time) error { return l.stream.SetReadDeadline(t) }

// SetWriteDeadline ends writes at t, also one that is blocked now. The zero time
// is never.
func (l *Lane) SetWriteDeadline(t time.Time) error { return l.stream.SetWriteDeadline(t) }

// Reset ends the epoch at both ends at once: what was not delivered is dropped
// and blocked calls return. The other end is told the [Reason] inside the given
// error, if any, by the carriers that can. It never blocks. Only the first call
// of Reset or Close does anything.
func (l *Lane) Reset(reason error) {
	r := reasonOf(reason)
	l.end(r, &ResetError{Reason: r, Err: reason})
}

// Close ends the lane behind what was written: the other end reads all of it and
// then io.EOF. What the other end sent and was not read is dropped. It does not
// wait. Over TCP the other end has a few round trips, and at least 3 s, to read it.
func (l *Lane) Close() error { return l.close(ReasonClosed) }

func (l *Lane) close(why Reason) error {
	if l.ended.CompareAndSwap(nil, &laneEnd{ErrClosed}) {
		l.end(why, ErrClosed)
		return l.stream.close(why)
	}
	return nil
}

// Decline ends the lane as Close does, because the two ends do not understand each
// other: the other end still reads what was written, and behind it the [Reason]
// inside the given error, if any, with the carriers that can tell. The next lane of
// the class is not opened by this end before a second has passed since this one
// began, after each further one that is declined twice as long, up to 30 s, or when
// there is a new connection.
func (l *Lane) Decline(reason error) error {
	l.peer.mu.Lock()
	l.peer.lanes.classes[l.class].pace.decline()
	l.peer.mu.Unlock()
	why := reasonOf(reason)
	if why == ReasonUnknown {
		why = ReasonClosed
	}
	return l.close(why)
}

// Carrier returns what the lane runs over.
func (l *Lane) Carrier() Carrier { return l.conn.info().carrier }

// RemoteAddr returns the peer's address, which may change over QUIC.
func (l *Lane) RemoteAddr() net.Addr { return l.conn.RemoteAddr() }

// RTT returns the smoothed round-trip time, or 0 if it is unknown.
func (l *Lane) RTT() time.Duration { return l.conn.path().RTT }

// Path returns the current estimates for the lane's connection. It makes no system call.
func (l *Lane) Path() Path { return pathOf(l.conn) }

// PathChanged receives a token when Path.Silent changes and, over QUIC, when an
// acknowledgement arrives. The lanes of a class share the channel.
func (l *Lane) PathChanged() <-chan struct{} { return l.peer.lanes.pathChanged[l.class] }

// CatchUp waits while the process is behind with reading the lane's UDP socket, for at most 5 s or until
// ctx ends. A caller with retransmission timers calls it first, because the acknowledgements may be unread.
func (l *Lane) CatchUp(ctx context.Context) {
	if c, ok := l.conn.(*quicConn); ok {
		c.socket.CatchUp(ctx)
	}
}

// Narrowed reports whether the host knows that the path MTU is too small for the lane's
// QUIC packets.
func (l *Lane) Narrowed() bool {
	remote := l.RemoteAddr()
	mtu := l.peer.t.cfg.Network.PathMTU(remote)
	return l.Carrier() == QUIC && mtu != 0 && mtu < socket.MaxPayload+socket.UDPHeaders(socket.IP(remote))
}

// Suspect ends the lane's connection with [ReasonPath] if it is [Lane.Narrowed]. Calling it
// is optional, because the tunnel detects such paths by itself.
func (l *Lane) Suspect() {
	if l.Narrowed() {
		l.peer.conns.drop(l.conn, &ResetError{Reason: ReasonPath})
	}
}

// Overhead returns about what a carrier packet costs in bytes on top of the
// lane's bytes in it, IP header and acknowledgements that ride along included.
func (l *Lane) Overhead() int {
	n := l.Carrier().Overhead()
	if socket.IP(l.RemoteAddr()).Is6() {
		n += 20
	}
	return n
}

// Overhead is [Lane.Overhead] over IPv4.
func (c Carrier) Overhead() int {
	switch c {
	case TLS:
		return overheadTLS
	case Plain:
		return overheadPlain
	}
	return overheadQUIC
}

// What a packet with one small frame costs over IPv4, in bytes. QUIC as measured
// by TestOverhead, 59.9 to 60.6; where no answer carries an acknowledgement
// within 25 ms, a bare one, about 50, comes on top. TCP: IP 20, TCP with timestamps
// 32; TLS adds 5 for the record, 1 for its type and 16 for the tag. A bare
// acknowledgement is 52.
const (
	overheadQUIC  = 60
	overheadPlain = 52
	overheadTLS   = overheadPlain + 22
)

// end resets the lane unless it has already ended, and removes it from its peer.
func (l *Lane) end(code Reason, err error) {
	l.peer.mu.Lock()
	defer l.peer.mu.Unlock()
	l.peer.lanes.end(l, code, err)
}

// failed turns a stream's error into the lane's.
func (l *Lane) failed(op string, err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) && l.ended.Load() == nil {
		return os.ErrDeadlineExceeded
	}
	if err == io.EOF && l.ended.Load() == nil {
		why := l.stream.stopped()
		if why == ReasonClosed {
			return io.EOF
		}
		err = &ResetError{Reason: why, Remote: true}
	}
	reset := resetOf(err)
	// The other end takes no more: its last bytes may still be unread here, so only
	// writing is over. If it has reset the lane, reading will tell.
	if _, stopped := errors.AsType[*quic.StreamError](err); stopped && reset.Remote && op == "write" && l.ended.Load() == nil {
		return l.peerError(op, reset)
	}
	l.end(ReasonUnknown, reset)
	return l.peerError(op, l.ended.Load().err)
}

func (l *Lane) peerError(op string, err error) error {
	return &PeerError{l.peer.name, op + " " + l.class.String() + " lane", err}
}
