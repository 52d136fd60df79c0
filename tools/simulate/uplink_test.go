//go:build linux

package simulate

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/testbed/memnet"
	"sheaf/internal/testbed/netem"
	"sheaf/tunnel"
)

// maxInFlight is the number of packets on a link beyond which it drops.
const maxInFlight = 4096

// socketQueue is how many unread datagrams a gateway's UDP socket holds.
const socketQueue = 32

// An uplink connects a gateway to the others. It consists of the gateway's kernel, a NAT,
// the active faults and, except at a hub, both directions of the link.
type uplink struct {
	site   *site
	kernel *host
	inner  netip.Addr      // inner is the gateway's own address.
	lan    *memnet.Network // lan is the network behind the NAT.
	udp    *memnet.Host    // udp has the gateway's UDP sockets.

	// The world's mutex guards the remaining fields.
	outer    netip.Addr // outer is the address that the other gateway sees.
	nat      nat
	up, down *netem.Line
	random   *rand.Rand    // random decides which packets a fault hits.
	udpPorts map[int]bool  // udpPorts holds every UDP port that has been bound.
	quicPort int           // quicPort is the destination of the last QUIC packet.
	knownMTU int           // knownMTU is the path MTU that ICMP reported.
	dialMSS  uint16        // dialMSS is the MSS option of the last SYN sent.
	jammed   time.Duration // jammed is when the jitter fault releases its last packet.
}

func newUplink(ctx context.Context, s *site) *uplink {
	addr, plan := gatewayAddr(s.number), s.w.plan
	u := &uplink{
		site: s, inner: addr, outer: addr, lan: memnet.New(), udpPorts: map[int]bool{}, knownMTU: linkMTU,
		random: rand.New(rand.NewPCG(plan.seed, uint64(3+s.number))),
	}
	if !s.isHub {
		line := func(n int) *netem.Line {
			return netem.NewLine(ctx, rand.New(rand.NewPCG(plan.seed, uint64(n+16*s.number))), maxInFlight)
		}
		u.up, u.down, u.nat = line(1), line(2), plan.nat
	}
	u.udp = u.lan.AddHost(memnet.HostConfig{Addr: addr, Uplink: u.sendUDP, ReceiveQueue: socketQueue})
	u.kernel = newHost(u.sendTCP, addr)
	// As on Linux, the timeout stays 200 ms above the round trip. gVisor's would sink to the round trip of a steady
	// link, and each segment would then be sent twice.
	u.kernel.configure(new(tcpip.TCPMinRTOOption(plan.link.RTT() + 200*ms)))
	return u
}

// A transit is a packet that is about to enter the link. Faults modify it.
type transit struct {
	data     []byte // data is owned. It is a UDP payload or, if tcp is set, a whole IP packet.
	tcp      bool
	direct   bool // direct is set if the packet is on the direct path to an adopted server.
	deliver  func()
	from, to *uplink       // to is nil for the other one of two gateways.
	copies   int           // copies is how many times the packet enters the link.
	delay    time.Duration // delay is how long it is held before that.
}

// size returns the length of the IP packet.
func (t *transit) size() int {
	if t.tcp {
		return len(t.data)
	}
	return header.IPv4MinimumSize + header.UDPMinimumSize + len(t.data)
}

// trace prints the packet and what happens to it.
func (t *transit) trace(fate string) {
	if verbose < traceLink {
		return
	}
	what := fmt.Sprintf("udp %x", t.data[:min(1, len(t.data))])
	if t.tcp {
		what = "tcp " + describe(t.data)
	}
	s := t.from.site
	s.w.note("%4s > %-4s %4d B %s: %s", s.name, t.to.site.name, t.size(), what, fate)
}

// uplinkAt returns the uplink that gets the packets for an address.
func (u *uplink) uplinkAt(addr net.IP) *uplink {
	for _, s := range u.site.w.sites[2:] {
		if s.uplink.inner.As4()[3]/32 == addr.To4()[3]/32 {
			return s.uplink
		}
	}
	return u.site.other().uplink
}

// listenUDP opens a socket on the gateway's port, or on a port that has never been used.
func (u *uplink) listenUDP(network, address string) (tunnel.UDPConn, error) {
	u.site.w.mu.Lock()
	defer u.site.w.mu.Unlock()
	port := gatewayPort
	if strings.HasSuffix(address, ":0") {
		port = 32768 + len(u.udpPorts)
	}
	u.udpPorts[port] = true
	return u.udp.ListenUDP(network, netip.AddrPortFrom(u.inner, uint16(port)).String())
}

func (u *uplink) sendUDP(p memnet.Packet) {
	w := u.site.w
	w.mu.Lock()
	defer w.mu.Unlock()
	translate := func() {
		p.From = netip.AddrPortFrom(u.outer, uint16(u.nat.out(w.now(), int(p.From.Port()))))
	}
	if !u.nat.beyondLink {
		translate()
	}
	if len(p.Payload) <= 1 {
		w.keepalives++
	} else if p.Payload[0]&0x40 != 0 {
		u.quicPort = int(p.To.Port())
	}
	to := u.uplinkAt(p.To.Addr().AsSlice())
	if to.nat.beyondLink && to.nat.in(w.now(), int(p.To.Port())) == 0 {
		w.note("the carrier has no NAT binding for %v", p.To)
		return
	}
	u.sendLocked(&transit{data: p.Payload, to: to, deliver: func() {
		if w.plan.nat.beyondLink && !u.site.isHub {
			w.locked(translate)
		}
		to.receiveUDP(p)
	}})
}

func (u *uplink) sendTCP(packet []byte) {
	u.site.w.mu.Lock()
	defer u.site.w.mu.Unlock()
	ip := header.IPv4(packet)
	other := u.uplinkAt(ip.DestinationAddressSlice())
	segment := header.TCP(ip.Payload())
	u.kernel.states.sent(segment)
	// Linux applies TCP_MAXSEG to both directions. gVisor only advertises it, so the SYN-ACK is
	// clamped here. gVisor writes the MSS option first.
	if flags := segment.Flags(); flags.Contains(header.TCPFlagSyn) {
		option := segment.Options()[2:]
		if mss := binary.BigEndian.Uint16(option); !flags.Contains(header.TCPFlagAck) {
			u.dialMSS = mss
		} else if mss > other.dialMSS {
			binary.BigEndian.PutUint16(option, other.dialMSS)
			segment.SetChecksum(checksum.Combine(segment.Checksum(), mss-other.dialMSS))
		}
	}
	segment.UpdateChecksumPseudoHeaderAddress(ip.SourceAddress(), u.outer, true)
	ip.SetSourceAddressWithChecksumUpdate(u.outer)
	u.sendLocked(&transit{data: packet, tcp: true, to: other, deliver: func() { other.receiveTCP(packet) }})
}

// sendLocked counts a packet, applies the active faults and passes it to the link.
func (u *uplink) sendLocked(t *transit) {
	w := u.site.w
	t.from, t.to, t.copies = u, cmp.Or(t.to, u.site.other().uplink), 1
	owner, line := u.site, u.up
	if u.site.isHub {
		owner, line = t.to.site, t.to.down
	}
	noteDrop := func() {
		if w.plan.dropped != nil {
			w.plan.dropped(owner, t)
		}
	}
	for _, f := range w.active {
		isOnPath := f.site == u.site.number || f.site == t.to.site.number
		if isOnPath && f.packet != nil && t.copies > 0 && f.packet(f, t) {
			w.struck++
			if f.lossy {
				noteDrop()
			}
		}
	}
	w.offered += t.size()
	if w.plan.billed != nil {
		w.plan.billed(t)
	}
	w.hashLocked(t.data)
	if t.copies == 0 {
		t.trace("dropped by a fault")
		return
	}
	w.carried += t.size()
	enter := func() {
		if delay, err := line.Send(u.linkLocked(), t.size(), t.deliver); err == nil {
			t.trace(delay.Round(ms).String())
		} else {
			t.trace("lost")
			noteDrop()
		}
	}
	for range t.copies {
		if t.delay == 0 {
			enter()
		} else {
			time.AfterFunc(t.delay, func() { w.locked(enter) })
		}
	}
}

// linkLocked returns the link in this direction.
func (u *uplink) linkLocked() netem.Link {
	w := u.site.w
	if !u.site.isHub {
		return w.link.Narrowed(w.plan.uplinkRate)
	}
	return w.link
}

// reportMTULocked acts as a router that answers an oversized packet with ICMP (RFC 1191).
func (u *uplink) reportMTULocked(t *transit, mtu int) {
	u.knownMTU = mtu
	if !t.tcp {
		return
	}
	quoted := t.data[:header.IPv4MinimumSize+header.TCPMinimumSize]
	ip := header.IPv4(append(make([]byte, header.IPv4MinimumSize+header.ICMPv4MinimumSize), quoted...))
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(ip)), TTL: 64, Protocol: uint8(header.ICMPv4ProtocolNumber),
		SrcAddr: u.inner.Prev(), DstAddr: u.inner,
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	icmp := header.ICMPv4(ip.Payload())
	icmp.SetType(header.ICMPv4DstUnreachable)
	icmp.SetCode(header.ICMPv4FragmentationNeeded)
	icmp.SetMTU(uint16(mtu))
	icmp.SetChecksum(^checksum.Checksum(icmp, 0))
	time.AfterFunc(ms, func() { u.kernel.receive(ip) })
}

func (u *uplink) receiveUDP(p memnet.Packet) {
	w, to := u.site.w, p.To
	defer u.site.noteActivity()
	w.mu.Lock()
	defer w.mu.Unlock()
	p.To = netip.AddrPortFrom(u.inner, uint16(u.nat.in(w.now(), int(to.Port()))))
	isDelivered := to.Addr() == u.outer && u.lan.Deliver(p)
	if !isDelivered && verbose >= traceLink {
		w.note("%s has no NAT binding or socket for %v", u.site.name, to)
	}
}

func (u *uplink) receiveTCP(packet []byte) {
	ip := header.IPv4(slices.Clone(packet))
	if ip.DestinationAddress() != read(u.site.w, &u.outer) {
		return
	}
	header.TCP(ip.Payload()).UpdateChecksumPseudoHeaderAddress(ip.DestinationAddress(), u.inner, true)
	ip.SetDestinationAddressWithChecksumUpdate(u.inner)
	u.kernel.states.received(ip)
	u.kernel.receive(ip)
	u.site.noteActivity()
}
