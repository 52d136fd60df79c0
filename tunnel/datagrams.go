package tunnel

import (
	"net"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/socket"
)

// Datagrams sends and receives a lane's thin datagrams (SPEC.md 11.1). They may be lost or
// reordered, but none arrives twice, modified, or from another lane. Acknowledgements and
// congestion control are the caller's job. They follow the connection's address and never
// change it.
type Datagrams struct {
	conn     *quicConn
	channel  *datagram.Channel
	source   []byte // The control message that selects the source address.
	received chan Datagram
}

// Datagrams returns the lane's thin datagrams, which are accepted from the first call on.
// Only a message lane over QUIC has them. For other lanes it returns nil.
func (l *Lane) Datagrams() *Datagrams {
	if d := l.datagrams; d != nil && l.ended.Load() == nil {
		d.conn.datagrams.Store(d)
	}
	return l.datagrams
}

func (c *quicConn) newDatagrams(stream quic.StreamID) *Datagrams {
	state := c.ConnectionState().TLS
	session := datagram.Session{Export: state.ExportKeyingMaterial, Suite: state.CipherSuite, Stream: uint64(stream)}
	return &Datagrams{c, datagram.NewChannel(session, c.dialed), socket.FromSource(c.source()), make(chan Datagram, DatagramWindow)}
}

// receiveDatagram runs on the socket's reader. The packet is borrowed until it returns.
func (c *quicConn) receiveDatagram(packet []byte) {
	d := c.datagrams.Load()
	if d == nil {
		return
	}
	switch g, err := d.channel.Open(packet); err {
	case datagram.ErrDuplicate:
		c.monitor.Counter.Duplicate(len(packet))
	case nil:
		c.peer.activity.dataArrived()
		select {
		case d.received <- g:
		default:
		}
	}
}

// Send encrypts and sends a datagram, whose payload is borrowed until it returns. The error
// matches [ErrDatagram]. Only one goroutine at a time may call it.
func (d *Datagrams) Send(g Datagram) error {
	packet, err := d.channel.Seal(g)
	if err == nil {
		// A datagram that the host does not accept is lost like any other.
		_ = d.conn.socket.Send(socket.Packet{Payload: packet, OOB: d.source, To: d.conn.RemoteAddr().(*net.UDPAddr)})
	}
	return err
}

// Received delivers the peer's datagrams, whose payloads the receiver owns. While
// [DatagramWindow] of them wait, further ones are dropped. The channel is never closed.
func (d *Datagrams) Received() <-chan Datagram { return d.received }

// Expect sets the lowest number that is still wanted. It must never decrease.
func (d *Datagrams) Expect(number uint64) { d.channel.Expect(number) }
