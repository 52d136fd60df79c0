package tunnel

import (
	"net"

	"golang.org/x/net/ipv4"
)

// udpHeader is its size in bytes (RFC 768).
const udpHeader = 8

// A countedUDP counts what goes through a socket.
type countedUDP struct {
	UDPConn
	accounts *accounts
	usage    *Usage // of the peer that the socket is for; nil where the address tells
}

// listenUDP opens a socket for an address, all of whose packets are the peer's.
func (p *Peer) listenUDP(to net.Addr) (UDPConn, error) {
	udp, err := p.t.cfg.Network.ListenUDP(udpNetwork(to), ":0")
	if err != nil {
		return nil, err
	}
	return &countedUDP{udp, p.t.accounts, &p.usage}, nil
}

// WriteMsgUDP implements quic.OOBCapablePacketConn.
func (c *countedUDP) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	if n, oobn, err = c.UDPConn.WriteMsgUDP(b, oob, addr); err == nil {
		c.charge(Sent, addr, udpVolume(b, oob, addr))
	}
	return n, oobn, err
}

// writeCopy writes to conn what it has sent before. A copy may be lost.
func writeCopy(conn UDPConn, b, oob []byte, addr *net.UDPAddr) {
	c, counted := conn.(*countedUDP)
	if counted {
		conn = c.UDPConn
	}
	if _, _, err := conn.WriteMsgUDP(b, oob, addr); err == nil && counted {
		c.charge(Sent, addr, udpVolume(b, oob, addr).as(Retransmissions))
	}
}

// ReadBatch implements UDPConn.
func (c *countedUDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	n, err := c.UDPConn.ReadBatch(ms, flags)
	for i := range n {
		m := &ms[i]
		if from, ok := m.Addr.(*net.UDPAddr); ok {
			c.charge(Received, from, udpVolume(m.Buffers[0][:m.N], nil, from))
		}
	}
	return n, err
}

func (c *countedUDP) charge(d Direction, remote *net.UDPAddr, v Volume) {
	c.accounts.mu.Lock()
	defer c.accounts.mu.Unlock()
	u := c.usage
	if u == nil {
		u = c.accounts.of(addrPortOf(remote))
	}
	c.accounts.charge(u, d, v)
}

// udpVolume returns what a payload with its control messages is on the link.
func udpVolume(b, oob []byte, remote *net.UDPAddr) Volume {
	packets := 1
	if size := segmentSize(oob); size > 0 && len(b) > size {
		packets = (len(b) + size - 1) / size
	}
	v := Volume{Packets: uint64(packets), Bytes: uint64(len(b) + packets*(ipHeader(remote.AddrPort().Addr())+udpHeader))}
	switch {
	case len(b) == 0:
	case b[0]&longHeader != 0:
		return v.as(Handshakes)
	case b[0] >= signalKeepalive && b[0] <= signalEcho:
		return v.as(Keepalives)
	}
	return v
}
