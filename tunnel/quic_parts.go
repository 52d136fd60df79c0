package tunnel

import (
	"net"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/addrbook"
)

// The exported types hold their QUIC parts behind these interfaces. The compiler instantiates a generic type again in
// every package that can reach it, even through unexported fields and methods, and quic-go's connection has many.

// A quicListener is a [udpListener].
type quicListener interface {
	start(*identity.Identity) error
	answerSignals()
	notify(*Peer, addrbook.Entry)
	addr() net.Addr
	close()
}

// A keptSocket is a [quicSocket] that may outlive its connection.
type keptSocket interface {
	keepalive()
	letClose()
}

// A datagramConn is the [quicConn] of a lane's thin datagrams.
type datagramConn interface {
	acceptDatagrams(Class, *Datagrams)
	sendDatagram(packet, source []byte)
}
