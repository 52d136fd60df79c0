package tunnel

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlog"
	"github.com/quic-go/quic-go/qlogwriter"

	"sheaf/tunnel/internal/estimate"
)

// A quicTrace tells the packets of a connection apart by the frames in them, which only
// quic-go's events (qlog) show, and follows the address of a peer that has called. All of it
// is under the mu of accounts.
type quicTrace struct {
	accounts *accounts
	usage    *Usage     // the peer's; its own until that is known
	caller   *quic.Conn // where a peer has dialed it; else nil
	remote   netip.AddrPort
	closed   bool

	estimator estimate.Estimator
	changed   [NumClasses]chan struct{}

	// By Direction:
	streams   [2]map[quic.StreamID]streamExtent
	handshake [2]qlog.DatagramPayloadChecksum // of the last datagram with a long header
	answer    [2]bool                         // the next acknowledgement is that of a keepalive
}

// A streamExtent is how far a stream has come, and how many bytes before that are missing.
type streamExtent struct{ end, missing int64 }

// tracer returns a quic.Config's Tracer for connections with an address.
func (a *accounts) tracer(remote net.Addr) func(context.Context, bool, quic.ConnectionID) qlogwriter.Trace {
	return func(context.Context, bool, quic.ConnectionID) qlogwriter.Trace {
		return &quicTrace{accounts: a, usage: new(Usage), remote: addrPortOf(remote), changed: [NumClasses]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}}
	}
}

func traceOf(conn *quic.Conn) *quicTrace { return conn.QlogTrace().(*quicTrace) }

// chargeQUIC makes what a connection has cost, and will, the peer's.
func (p *Peer) chargeQUIC(conn *quic.Conn, dialed bool) {
	t := traceOf(conn)
	t.accounts.mu.Lock()
	defer t.accounts.mu.Unlock()
	p.usage.add(t.usage)
	t.usage = &p.usage
	if !dialed {
		t.caller = conn
		t.follow()
	}
}

// follow has the listening socket's packets count for the peer at its present address.
func (t *quicTrace) follow() {
	if t.caller == nil {
		return
	}
	a := t.accounts
	if a.callers[t.remote] == t {
		delete(a.callers, t.remote)
	}
	t.remote = addrPortOf(t.caller.RemoteAddr())
	a.claim(t.usage, t.remote)
	if !t.closed {
		a.callers[t.remote] = t
	}
}

// claim makes the peer's what another address than the connection's has cost so far.
func (t *quicTrace) claim(remote net.Addr) {
	t.accounts.mu.Lock()
	defer t.accounts.mu.Unlock()
	t.accounts.claim(t.usage, addrPortOf(remote))
}

// duplicate notes a thin datagram of size bytes whose frame has come before.
func (t *quicTrace) duplicate(size int) {
	t.accounts.mu.Lock()
	defer t.accounts.mu.Unlock()
	t.whole(Received, Retransmissions, size)
}

// AddProducer implements qlogwriter.Trace.
func (t *quicTrace) AddProducer() qlogwriter.Recorder { return t }

// Close implements qlogwriter.Recorder: the connection is over.
func (t *quicTrace) Close() error {
	t.accounts.mu.Lock()
	defer t.accounts.mu.Unlock()
	t.closed = true
	t.follow()
	return nil
}

// RecordEvent implements qlogwriter.Recorder.
func (t *quicTrace) RecordEvent(e qlogwriter.Event) {
	t.accounts.mu.Lock()
	defer t.accounts.mu.Unlock()
	switch e := e.(type) {
	case qlog.PacketSent:
		if e.Header.PacketType == qlog.PacketType1RTT && slices.ContainsFunc(e.Frames, func(f qlog.Frame) bool { _, ack := f.Frame.(*qlog.AckFrame); return !ack }) {
			t.estimator.Sent(time.Now(), estimate.Packet{Number: int64(e.Header.PacketNumber), Size: e.Raw.Length + 28})
		}
		if t.alone(Sent, e.Header.PacketType, e.DatagramPayloadChecksum) {
			t.packet(Sent, e.Raw.Length, e.Frames)
		}
	case qlog.PacketReceived:
		for _, f := range e.Frames {
			if ack, ok := f.Frame.(*qlog.AckFrame); ok && e.Header.PacketType == qlog.PacketType1RTT {
				t.estimator.Acked(time.Now(), estimate.Ack{Largest: int64(ack.LargestAcked()), Delay: ack.DelayTime, Covers: func(n int64) bool { return ack.AcksPacket(qlog.PacketNumber(n)) }})
				notify(t.changed[ClassMessages])
				notify(t.changed[ClassBulk])
			}
		}
		if t.alone(Received, e.Header.PacketType, e.DatagramPayloadChecksum) {
			t.packet(Received, e.Raw.Length, e.Frames)
		}
	case qlog.PacketDropped:
		if t.alone(Received, e.Header.PacketType, e.DatagramPayloadChecksum) && e.Trigger == qlog.PacketDropDuplicate {
			t.whole(Received, Retransmissions, e.Raw.Length)
		}
	case qlog.TupleAssigned:
		t.follow()
	}
}

// alone reports whether a packet is a datagram by itself, and no part of one that the socket
// has counted as a handshake's (RFC 9000 section 12.2).
func (t *quicTrace) alone(d Direction, typ qlog.PacketType, datagram qlog.DatagramPayloadChecksum) bool {
	if typ != qlog.PacketType1RTT {
		t.handshake[d] = datagram
		return false
	}
	return datagram == 0 || datagram != t.handshake[d]
}

// packet notes the kind of a packet of size bytes, without IP and UDP.
func (t *quicTrace) packet(d Direction, size int, frames []qlog.Frame) {
	var data, again int64
	var asks, manages bool
	for _, f := range frames {
		switch f := f.Frame.(type) {
		case *qlog.StreamFrame:
			data += f.Length
			again += t.repeated(d, f)
		case *qlog.PingFrame, *qlog.DatagramFrame:
			asks = true
		case *qlog.AckFrame, *qlog.PaddingFrame, *qlog.ImmediateAckFrame,
			*qlog.MaxDataFrame, *qlog.MaxStreamDataFrame, *qlog.DataBlockedFrame, *qlog.StreamDataBlockedFrame:
		default:
			manages = true
		}
	}
	answers := t.answer[d]
	t.answer = [2]bool{}
	switch {
	case data > again:
		t.usage[d].Kinds[Retransmissions] += uint64(again)
	case data > 0:
		t.whole(d, Retransmissions, size)
	case manages, size >= minPacket: // the latter tries the path's size
		t.whole(d, Handshakes, size)
	case asks, answers:
		t.whole(d, Keepalives, size)
		t.answer[1-d] = asks
	default:
		t.whole(d, Acknowledgements, size)
	}
}

func (t *quicTrace) whole(d Direction, k Kind, size int) {
	t.usage[d].Kinds[k] += uint64(ipHeader(t.remote.Addr()) + udpHeader + size)
}

// repeated returns how many of a frame's bytes were seen before. While some are missing, what
// comes late is taken for those: the sum is right once they have come. Past maxStreams all
// streams are forgotten, and begin where they are seen next.
func (t *quicTrace) repeated(d Direction, f *qlog.StreamFrame) int64 {
	s, known := t.streams[d][f.StreamID]
	if !known {
		if t.streams[d] == nil || int64(len(t.streams[d])) == maxStreams {
			t.streams[d] = map[quic.StreamID]streamExtent{}
		}
		s.end = f.Offset
	}
	end := max(s.end, f.Offset+f.Length)
	missing := s.missing + end - s.end - f.Length
	t.streams[d][f.StreamID] = streamExtent{end, max(missing, 0)}
	return max(-missing, 0)
}
