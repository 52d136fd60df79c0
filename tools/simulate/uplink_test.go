//go:build linux

package simulate

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An uplink is a gateway's way to the other one: its kernel's sockets, a NAT, the faults,
// and simnet's link with its bandwidth, queue and latency. A [simnet.Packet] holds the
// payload of a UDP datagram, or a whole IP packet of TCP.
type uplink struct {
	site         *site
	inner, outer netip.Addr // before and behind the NAT
	nat          nat
	quicPort     int // that its last packet of QUIC went to
	kernel       *host
	sockets      map[int]simnet.PacketReceiver // of UDP, by port
	knownMTU     int                           // what the kernel knows of the path
	link         *simnet.SimulatedLink
	jammed       time.Duration // when the last packet that jitter held goes on
}

func newUplink(s *site) *uplink {
	addr := gatewayAddr(s.number)
	u := &uplink{site: s, inner: addr, outer: addr, sockets: map[int]simnet.PacketReceiver{}, knownMTU: linkMTU}
	if s.number == 0 {
		u.nat = s.w.plan.nat
	}
	u.kernel = newHost(u.sendTCP, addr)
	u.link = &simnet.SimulatedLink{
		DownlinkSettings: simnet.LinkSettings{MTU: linkMTU, Bandwidth: s.w.plan.bandwidth},
		Latency:          s.w.plan.rtt / 2,
	}
	u.link.AddNode(nil, u)
	u.link.Start()
	return u
}

// A transit is a packet that faults have their way with.
type transit struct {
	simnet.Packet
	from   *uplink
	tcp    bool
	size   int           // as an IP packet
	copies int           // that arrive
	delay  time.Duration // beyond the link's
}

// AddNode implements [simnet.Router].
func (u *uplink) AddNode(addr net.Addr, socket simnet.PacketReceiver) {
	u.sockets[addr.(*net.UDPAddr).Port] = socket
}

// SendPacket implements [simnet.Router].
func (u *uplink) SendPacket(p simnet.Packet) error {
	p.From = &net.UDPAddr{IP: u.outer.AsSlice(), Port: u.nat.out(u.site.w.now(), p.From.(*net.UDPAddr).Port)}
	if len(p.Data) == 1 {
		u.site.w.keepalives++
	} else if p.Data[0]&0x40 != 0 {
		u.quicPort = p.To.(*net.UDPAddr).Port
	}
	u.send(&transit{Packet: p, size: header.IPv4MinimumSize + header.UDPMinimumSize + len(p.Data)})
	return nil
}

func (u *uplink) sendTCP(packet []byte) {
	ip := header.IPv4(packet)
	header.TCP(ip.Payload()).UpdateChecksumPseudoHeaderAddress(ip.SourceAddress(), addressOf(u.outer), true)
	ip.SetSourceAddressWithChecksumUpdate(addressOf(u.outer))
	to := &net.TCPAddr{IP: slices.Clone(ip.DestinationAddressSlice())}
	u.send(&transit{Packet: simnet.Packet{To: to, Data: packet}, tcp: true, size: len(packet)})
}

func (u *uplink) send(t *transit) {
	w := u.site.w
	t.from, t.copies = u, 1
	for _, f := range w.active {
		if f.packet != nil && t.copies > 0 && f.packet(f, t) {
			w.struck++
		}
	}
	w.bytes += t.size
	w.trace(t.Data)
	if verbose > 1 {
		w.note("%s: %s to %v, %d bytes, %d times, %v late", u.site.name, t.To.Network(), t.To, t.size, t.copies, t.delay)
	}
	link := u.site.other().uplink.link
	for range t.copies {
		if t.delay == 0 {
			link.RecvPacket(t.Packet)
		} else {
			time.AfterFunc(t.delay, func() { link.RecvPacket(t.Packet) })
		}
	}
}

// RecvPacket implements [simnet.PacketReceiver].
func (u *uplink) RecvPacket(p simnet.Packet) {
	switch to := p.To.(type) {
	case *net.UDPAddr:
		if socket := u.sockets[u.nat.in(u.site.w.now(), to.Port)]; socket != nil && to.IP.Equal(u.outer.AsSlice()) {
			socket.RecvPacket(p)
		}
	case *net.TCPAddr:
		if to.IP.Equal(u.outer.AsSlice()) {
			ip := header.IPv4(slices.Clone(p.Data))
			header.TCP(ip.Payload()).UpdateChecksumPseudoHeaderAddress(ip.DestinationAddress(), addressOf(u.inner), true)
			ip.SetDestinationAddressWithChecksumUpdate(addressOf(u.inner))
			u.kernel.receive(ip)
		}
	}
}
