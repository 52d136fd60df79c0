package tunnel

import (
	"net"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/socket"
	"sheaf/tunnel/internal/transfer"
)

// Datagrams sends and receives a lane's thin datagrams (SPEC.md 11.1). They may be lost or
// reordered, but none arrives twice, modified, or from another lane. Acknowledgements and
// congestion control are the caller's job. They follow the connection's address and never
// change it.
type Datagrams struct {
	conn     datagramConn
	channel  *datagram.Channel
	source   []byte // The control message that selects the source address.
	received chan Datagram
}

// Datagrams returns the lane's thin datagrams, which are accepted from the first call on.
// Only a lane over QUIC has them. For other lanes it returns nil.
func (l *Lane) Datagrams() *Datagrams {
	if d := l.datagrams; d != nil && l.ended.Load() == nil {
		d.conn.acceptDatagrams(l.class, d)
	}
	return l.datagrams
}

func (c *quicConn) acceptDatagrams(class Class, d *Datagrams) { c.datagrams[class].Store(d) }

// session returns what the keys of a lane's datagrams are derived from.
func (c *quicConn) session(stream quic.StreamID) datagram.Session {
	state := c.ConnectionState().TLS
	return datagram.Session{Export: state.ExportKeyingMaterial, Suite: state.CipherSuite, Stream: uint64(stream)}
}

func (c *quicConn) newDatagrams(class Class, stream quic.StreamID) *Datagrams {
	return &Datagrams{
		c,
		datagram.NewChannel(c.session(stream), uint8(class), c.dialed),
		socket.FromSource(c.source()),
		make(chan Datagram, DatagramWindow),
	}
}

// isLaneDatagram reports whether a non-QUIC packet belongs to a lane. The
// others are signals.
func isLaneDatagram(packet []byte) bool {
	_, isTransfer := transfer.Lane(packet)
	_, isThin := datagram.Lane(packet)
	return isTransfer || isThin
}

// receiveDatagram handles a lane's encrypted packet, which is borrowed until it
// returns. It runs on the socket's reader.
func (c *quicConn) receiveDatagram(packet []byte) {
	if class, ok := transfer.Lane(packet); ok {
		c.receiveTransfer(class, packet)
		return
	}

	class, _ := datagram.Lane(packet)
	d := c.datagrams[class].Load()
	if d == nil {
		return
	}

	switch g, err := d.channel.Open(packet); err {
	case datagram.ErrDuplicate:
		c.monitor.Counter.Classify(socket.Received, socket.Retransmissions, len(packet))
	case nil:
		c.peer.activity.dataArrived()
		select {
		case d.received <- g:
		default: // The socket's reader must not block, so the datagram is lost.
		}
	}
}

// Send encrypts and sends a datagram, whose payload is borrowed until it returns. The error
// matches [ErrDatagram]. Only one goroutine at a time may call it.
func (d *Datagrams) Send(g Datagram) error {
	packet, err := d.channel.Seal(g)
	if err == nil {
		d.conn.sendDatagram(packet, d.source)
	}
	return err
}

// sendDatagram sends an encrypted packet with a control message. Both are borrowed until it returns.
func (c *quicConn) sendDatagram(packet, source []byte) {
	to := c.RemoteAddr().(*net.UDPAddr)
	c.monitor.SentUntracked(time.Now(), socket.UDPHeaders(socket.IP(to))+len(packet))
	// A datagram that the host does not accept is lost like any other.
	_ = c.socket.Send(socket.Packet{Payload: packet, OOB: source, To: to})
}

// Received delivers the peer's datagrams, whose payloads the receiver owns. While
// [DatagramWindow] of them wait, further ones are dropped. The channel is never closed.
func (d *Datagrams) Received() <-chan Datagram { return d.received }

// Expect sets the lowest number that is still wanted. It must never decrease.
func (d *Datagrams) Expect(number uint64) { d.channel.Expect(number) }
