package socket

import (
	"net/netip"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlog"
)

// maxStreams is how many streams of a connection are followed in each direction.
const maxStreams = 16

// A QUICCounter classifies a connection's packets by their frames, which only quic-go's
// events reveal. The socket has already counted their bytes.
type QUICCounter struct {
	meter  *Meter
	usage  *Usage // It is the connection's own until the peer is known.
	remote netip.AddrPort
	closed bool

	// These fields are indexed by Direction.
	streams   [2]map[quic.StreamID]streamExtent
	handshake [2]qlog.DatagramPayloadChecksum // It identifies the last datagram with a long header.
	answer    [2]bool                         // The next acknowledgement answers a keepalive.
}

// A streamExtent is a stream's highest offset, and the number of bytes missing below it.
type streamExtent struct{ end, missing int64 }

// CountQUIC returns a counter for a new connection on the socket.
func (u *UDP) CountQUIC(remote netip.AddrPort) *QUICCounter {
	return &QUICCounter{meter: u.cfg.Meter, usage: new(Usage), remote: remote}
}

// ChargeTo moves the connection's past and future counts to an account.
func (c *QUICCounter) ChargeTo(a *Account) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	a.usage.Add(c.usage)
	c.usage = &a.usage
}

// Follow attributes the listening socket's traffic with an address to this connection, in
// place of its previous address.
func (c *QUICCounter) Follow(remote netip.AddrPort) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.unfollow()
	c.remote = remote
	c.meter.claim(c.usage, remote)
	if !c.closed {
		c.meter.inbound[remote] = c
	}
}

func (c *QUICCounter) unfollow() {
	if c.meter.inbound[c.remote] == c {
		delete(c.meter.inbound, c.remote)
	}
}

// Close notes that the connection has ended.
func (c *QUICCounter) Close() {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.closed = true
	c.unfollow()
}

// Sent classifies a packet that was sent.
func (c *QUICCounter) Sent(e *qlog.PacketSent) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	if c.alone(Sent, e.Header.PacketType, e.DatagramPayloadChecksum) {
		c.packet(Sent, e.Raw.Length, e.Frames)
	}
}

// Received classifies a packet that was received.
func (c *QUICCounter) Received(e *qlog.PacketReceived) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	if c.alone(Received, e.Header.PacketType, e.DatagramPayloadChecksum) {
		c.packet(Received, e.Raw.Length, e.Frames)
	}
}

// Dropped classifies a packet that quic-go discarded.
func (c *QUICCounter) Dropped(e *qlog.PacketDropped) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	if c.alone(Received, e.Header.PacketType, e.DatagramPayloadChecksum) && e.Trigger == qlog.PacketDropDuplicate {
		c.whole(Received, Retransmissions, e.Raw.Length)
	}
}

// Classify classifies a datagram that was sent or received outside QUIC.
func (c *QUICCounter) Classify(d Direction, k Kind, size int) {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.whole(d, k, size)
}

// alone reports whether a packet fills its datagram. Otherwise the socket has already
// classified the datagram as a handshake (RFC 9000 section 12.2).
func (c *QUICCounter) alone(d Direction, typ qlog.PacketType, datagram qlog.DatagramPayloadChecksum) bool {
	if typ != qlog.PacketType1RTT {
		c.handshake[d] = datagram
		return false
	}
	return datagram == 0 || datagram != c.handshake[d]
}

// packet classifies a packet. Its size excludes the IP and UDP headers.
func (c *QUICCounter) packet(d Direction, size int, frames []qlog.Frame) {
	var data, again int64
	var asks, manages bool
	for _, f := range frames {
		switch f := f.Frame.(type) {
		case *qlog.StreamFrame:
			data += f.Length
			again += c.repeated(d, f)
		case *qlog.PingFrame, *qlog.DatagramFrame:
			asks = true
		case *qlog.AckFrame, *qlog.PaddingFrame, *qlog.ImmediateAckFrame,
			*qlog.MaxDataFrame, *qlog.MaxStreamDataFrame, *qlog.DataBlockedFrame, *qlog.StreamDataBlockedFrame:
		default:
			manages = true
		}
	}
	answers := c.answer[d]
	c.answer = [2]bool{}
	switch {
	case data > again:
		c.usage[d].Kinds[Retransmissions] += uint64(again)
	case data > 0:
		c.whole(d, Retransmissions, size)
	case manages:
		c.whole(d, Handshakes, size)
	case asks, answers:
		c.whole(d, Keepalives, size)
		c.answer[1-d] = asks
	default:
		c.whole(d, Acknowledgements, size)
	}
}

func (c *QUICCounter) whole(d Direction, k Kind, size int) {
	c.usage[d].Kinds[k] += uint64(UDPHeaders(c.remote.Addr()) + size)
}

// repeated returns how many of a frame's bytes were seen before. While bytes are missing,
// late ones are assumed to fill the gap, so the sum is right once it has closed. Beyond
// maxStreams all streams are forgotten, and each resumes where it is next seen.
func (c *QUICCounter) repeated(d Direction, f *qlog.StreamFrame) int64 {
	s, known := c.streams[d][f.StreamID]
	if !known {
		if c.streams[d] == nil || len(c.streams[d]) == maxStreams {
			c.streams[d] = map[quic.StreamID]streamExtent{}
		}
		s.end = f.Offset
	}
	end := max(s.end, f.Offset+f.Length)
	missing := s.missing + end - s.end - f.Length
	c.streams[d][f.StreamID] = streamExtent{end, max(missing, 0)}
	return max(-missing, 0)
}
