package tunnel

import (
	"errors"
	"fmt"
	"net"
	"time"

	"sheaf/tunnel/internal/socket"
	"sheaf/tunnel/internal/transfer"
)

// EnableTransfers lets large writes travel in datagrams beside the lane's QUIC stream, which is
// faster on lossy and asymmetric links (SPEC.md section 18). With streamOnly, only the peer's do.
// It changes the format of the stream, so both ends must call it after the same bytes in each
// direction, and not during a Read or Write. It does nothing over TCP, or if it has been called before.
func (l *Lane) EnableTransfers(streamOnly bool) {
	s, ok := l.stream.(*quicStream)
	if !ok {
		return
	}

	c := l.conn.(*quicConn)
	source := socket.FromSource(c.source())
	t := transfer.New(transfer.Config{
		Stream: s.Stream, Path: c.monitor, Session: c.session(s.StreamID()), Initiator: c.dialed,
		Class: uint8(l.class), Headers: socket.UDPHeaders(socket.IP(c.RemoteAddr())), StreamOnly: streamOnly,
		Send: func(datagrams []byte, k transfer.Kind) {
			c.socket.SendBatch(socket.Packet{Payload: datagrams, OOB: source, To: c.RemoteAddr().(*net.UDPAddr)})
			c.classify(socket.Sent, k, len(datagrams))
			if k == transfer.Receipt {
				c.resample()
			}
		},
	})

	l.peer.mu.Lock()
	defer l.peer.mu.Unlock()
	// A second stream would start at offset 0 with the same keys, and so repeat nonces.
	if s.transfer.CompareAndSwap(nil, t) && l.ended.Load() == nil {
		c.transfers[l.class].Store(t)
	}
}

// resample pings periodically while a transfer arrives, to keep the RTT
// current. The receipt interval depends on the RTT, so that receipts slow down
// when they congest the return path. Receipts themselves give the receiver no
// RTT samples.
func (c *quicConn) resample() {
	s := c.monitor.Snapshot()
	needsSample := s.Awaiting.IsZero() && time.Since(s.Sampled) > max(4*s.Path.MinRTT, resampleInterval)
	if needsSample {
		c.ping()
	}
}

const resampleInterval = 500 * time.Millisecond

// receiveTransfer runs on the socket's reader. The packet is borrowed until it returns.
func (c *quicConn) receiveTransfer(class uint8, packet []byte) {
	if t := c.transfers[class].Load(); t != nil {
		k := t.Receive(packet)
		if k == transfer.Data {
			c.peer.activity.dataArrived()
			c.monitor.ReceivedChunk(len(packet))
		}
		c.classify(socket.Received, k, len(packet))
	}
}

// receiveRun is receiveTransfer for a run of chunks, which it overwrites.
func (c *quicConn) receiveRun(run socket.Run) {
	class, _ := transfer.Lane(run.Payload)
	t := c.transfers[class].Load()
	if t == nil {
		return
	}

	largest := t.ReceiveRun(run.Payload, run.Size, func(size int) { c.classify(socket.Received, transfer.Repeated, size) })
	if largest > 0 {
		c.peer.activity.dataArrived()
		c.monitor.ReceivedChunk(largest)
	}
}

func (c *quicConn) classify(d socket.Direction, k transfer.Kind, size int) {
	switch k {
	case transfer.Repeated:
		c.monitor.Counter.Classify(d, socket.Retransmissions, size)
	case transfer.Receipt:
		c.monitor.Counter.Classify(d, socket.Acknowledgements, size)
	}
}

func (s *quicStream) Read(p []byte) (int, error) {
	t := s.transfer.Load()
	if t == nil {
		return s.Stream.Read(p)
	}

	n, err := t.Read(p)
	if errors.Is(err, transfer.ErrProtocol) {
		s.abort(ReasonProtocol)
		err = &ResetError{Reason: ReasonProtocol, Err: fmt.Errorf("%w: %w", ErrProtocol, err)}
	}
	return n, err
}

func (s *quicStream) SetReadDeadline(at time.Time) error {
	if t := s.transfer.Load(); t != nil {
		return t.SetReadDeadline(at)
	}
	return s.Stream.SetReadDeadline(at)
}

func (s *quicStream) SetWriteDeadline(at time.Time) error {
	if t := s.transfer.Load(); t != nil {
		return t.SetWriteDeadline(at)
	}
	return s.Stream.SetWriteDeadline(at)
}
