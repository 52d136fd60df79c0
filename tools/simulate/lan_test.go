//go:build linux

package simulate

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/testbed/netem"
	"sheaf/internal/testbed/sites"
)

// lanLink is the path between a machine and its gateway.
var lanLink = sites.Link{Delay: 500 * time.Microsecond, Rate: 100e6}

// A lan connects machines to a site's gateway. Each has its own TCP stack, so it can lose power alone.
type lan struct {
	site *site
	// These functions, if they are set, are called without a mutex.
	gatewayFor func(to netip.Addr) *site // gatewayFor replaces site where several gateways share the lan.
	// onSYN sees each SYN that a machine sends, and each that is addressed to one, even if that is off.
	onSYN  func(from, to netip.AddrPort, syn header.TCP)
	route  func(packet []byte)      // route takes ownership of the packets that leave the lan, in place of a gateway.
	admits func(packet []byte) bool // admits is a firewall in front of the machines. It borrows the packet.

	mu       sync.Mutex // mu guards the remaining fields, and those of the machines.
	up, down *netem.Line
	machines map[netip.Addr]*machine
}

func newLAN(s *site) *lan {
	line := func() *netem.Line { return netem.NewLine(s.w.ctx, rand.New(rand.NewPCG(0, 0)), maxInFlight) }
	l := &lan{site: s, up: line(), down: line(), machines: map[netip.Addr]*machine{}}
	s.w.locked(func() { s.lan = l })
	return l
}

// receive takes a packet, borrowed for the call, from the gateway.
func (l *lan) receive(packet []byte) {
	packet = slices.Clone(packet)
	from, to, segment := dissect(packet)
	l.noteSYN(from, to, segment)
	if l.admits != nil && !l.admits(packet) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down.Send(lanLink, len(packet), func() {
		l.mu.Lock()
		m := l.machines[to.Addr()]
		if m != nil && segment != nil {
			m.progress[[2]netip.AddrPort{to, from}].follow(segment)
		}
		l.mu.Unlock()
		if m != nil && segment != nil {
			m.states.receivedIntact(segment)
		}
		if m != nil {
			m.receive(packet)
			l.site.noteActivity()
		}
	})
}

func (l *lan) noteSYN(from, to netip.AddrPort, segment header.TCP) {
	if l.onSYN != nil && segment != nil && segment.Flags()&(header.TCPFlagSyn|header.TCPFlagAck) == header.TCPFlagSyn {
		l.onSYN(from, to, segment)
	}
}

// forward passes on a packet that a machine has sent.
func (l *lan) forward(packet []byte) {
	from, to, segment := dissect(packet)
	if to.Addr().IsPrivate() && siteOf(to.Addr()) == l.site.number {
		l.receive(packet)
		return
	}
	l.noteSYN(from, to, segment)
	if l.route != nil {
		l.route(packet)
		return
	}
	gateway := l.site
	if l.gatewayFor != nil {
		gateway = l.gatewayFor(to.Addr())
	}
	gateway.toGateway(packet)
}

func networkHeader(packet []byte) header.Network {
	if header.IPVersion(packet) == 4 {
		return header.IPv4(packet)
	}
	return header.IPv6(packet)
}

// dissect returns the addresses of a packet, and its TCP segment or nil.
func dissect(packet []byte) (from, to netip.AddrPort, segment header.TCP) {
	ip := networkHeader(packet)
	var fromPort, toPort uint16
	if ip.TransportProtocol() == header.TCPProtocolNumber {
		segment = ip.Payload()
		fromPort, toPort = segment.SourcePort(), segment.DestinationPort()
	}
	return netip.AddrPortFrom(ip.SourceAddress(), fromPort), netip.AddrPortFrom(ip.DestinationAddress(), toPort), segment
}

// A machine is a host on a lan, from the time that it boots until it loses power.
type machine struct {
	*host
	lan   *lan
	addrs []netip.Addr
	off   bool
	offAt time.Duration
	// progress has the connections by local and remote address.
	progress map[[2]netip.AddrPort]*sendProgress
}

// A sendProgress tracks how many bytes the other TCP has acknowledged, as SIOCOUTQ does on Linux.
type sendProgress struct {
	lan          *lan
	first, acked seqnum.Value
	steps        []ackStep
	sawFIN       bool          // sawFIN is set once the other TCP has sent a FIN.
	resetAt      time.Duration // resetAt is when it has first sent a reset while ending was zero.

	// The own TCP has acknowledged the other one's bytes from peerFirst to peerNext. Both are zero until its first ACK.
	peerFirst, peerNext seqnum.Value
	ending              header.TCPFlags // ending is the FIN or the reset that the own TCP has sent first, at endingAt.
	endingAt            time.Duration
}

type ackStep struct {
	at    time.Duration
	bytes int
}

// follow notes a segment from the other TCP. It may be called on nil.
func (p *sendProgress) follow(segment header.TCP) {
	const plausible = 1 << 20 // An ACK further ahead belongs to an earlier connection between these ports.
	ack := seqnum.Value(segment.AckNumber())
	if p != nil && segment.Flags().Contains(header.TCPFlagFin) {
		p.sawFIN = true
	}
	if p != nil && segment.Flags().Contains(header.TCPFlagRst) && p.ending == 0 && len(p.steps) > 0 {
		p.resetAt = cmp.Or(p.resetAt, p.lan.site.w.now())
	}
	if p != nil && segment.Flags().Contains(header.TCPFlagAck) && ack.InWindow(p.acked.Add(1), plausible) {
		p.acked, p.steps = ack, append(p.steps, ackStep{p.lan.site.w.now(), int(p.first.Size(ack))})
	}
}

// followOwn notes a segment of the own TCP. It may be called on nil.
func (p *sendProgress) followOwn(segment header.TCP) {
	if p == nil {
		return
	}
	if ending := segment.Flags() & (header.TCPFlagFin | header.TCPFlagRst); ending != 0 && p.ending == 0 {
		p.ending, p.endingAt = ending, p.lan.site.w.now()
	}
	if flags := segment.Flags(); flags.Contains(header.TCPFlagAck) && !flags.Contains(header.TCPFlagRst) {
		p.peerNext = seqnum.Value(segment.AckNumber())
		p.peerFirst = cmp.Or(p.peerFirst, p.peerNext)
	}
}

// hasLeftUnread reports whether the own TCP has received at least so many bytes, of which its program has not read all.
// A reset discards those, as it does without gateways. It is called after the run.
func (p *sendProgress) hasLeftUnread(c *tcpConn, bytes int) bool {
	received := int(p.peerFirst.Size(p.peerNext))
	if p.sawFIN {
		received--
	}
	return received >= bytes && received > int(c.consumed.Load())
}

// resetBeforeEnding returns when the other TCP has reset a connection that the own one had not ended, or zero.
func (p *sendProgress) resetBeforeEnding() time.Duration {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	return p.resetAt
}

// hasEndedBy reports whether the own TCP had sent a FIN or a reset by a time.
func (p *sendProgress) hasEndedBy(at time.Duration) bool {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	return p.ending != 0 && p.endingAt <= at
}

func (p *sendProgress) hasFIN() bool {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	return p.sawFIN
}

// acknowledgedBy returns how many bytes had been acknowledged at a time. A FIN counts as one.
func (p *sendProgress) acknowledgedBy(at time.Duration) int {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	for _, step := range slices.Backward(p.steps) {
		if step.at <= at {
			return step.bytes
		}
	}
	return 0
}

// boot starts a machine with the given addresses.
func (l *lan) boot(addrs ...netip.Addr) *machine {
	m := &machine{lan: l, addrs: addrs, progress: map[[2]netip.AddrPort]*sendProgress{}}
	m.host = newHost(m.transmit, addrs...)
	m.actLikeLinux(l.site.w.plan.link)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range addrs {
		l.machines[a] = m
	}
	return m
}

// actLikeLinux keeps the retransmission timeout 200 ms above the round trip. Linux also lets a new connection
// replace one in TIME-WAIT, whatever its sequence number, which gVisor does not.
func (h *host) actLikeLinux(path sites.Link) {
	h.configure(new(tcpip.TCPMinRTOOption(path.RTT()+200*ms)), new(tcpip.TCPTimeWaitTimeoutOption(10*ms)))
}

// powerOff ends the machine's connections without a packet.
func (m *machine) powerOff() {
	m.lan.mu.Lock()
	wasOff := m.off
	m.off, m.offAt = true, cmp.Or(m.offAt, m.lan.site.w.now())
	for _, a := range m.addrs {
		if m.lan.machines[a] == m {
			delete(m.lan.machines, a)
		}
	}
	m.lan.mu.Unlock()
	if !wasOff {
		m.close()
	}
}

func (m *machine) transmit(packet []byte) {
	l := m.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.off {
		return
	}
	if from, to, segment := dissect(packet); segment != nil {
		path := [2]netip.AddrPort{from, to}
		if segment.Flags().Contains(header.TCPFlagSyn) {
			first := seqnum.Value(segment.SequenceNumber()).Add(1)
			m.progress[path] = &sendProgress{lan: l, first: first, acked: first}
		}
		m.progress[path].followOwn(segment)
	}
	l.up.Send(lanLink, len(packet), func() { l.forward(packet) })
}

// progressOf returns the record of a machine's latest connection between two addresses.
func (m *machine) progressOf(local, remote netip.AddrPort) *sendProgress {
	m.lan.mu.Lock()
	defer m.lan.mu.Unlock()
	return m.progress[[2]netip.AddrPort{local, remote}]
}

// acknowledged returns how many bytes of a connection have been acknowledged.
func (m *machine) acknowledged(local, remote netip.AddrPort) int {
	return m.progressOf(local, remote).acknowledgedBy(never)
}

// dialFrom connects from a given port.
func (m *machine) dialFrom(ctx context.Context, port uint16, to netip.AddrPort) (*tcpConn, error) {
	ep, queue := m.socket(to.Addr())
	if ep.Bind(tcpip.FullAddress{Port: port}) != nil { // A device has used up its ports since an earlier connection.
		ep.Close()
		return nil, syscall.EADDRINUSE
	}
	conn, err := m.connect(ctx, ep, queue, to)
	if err != nil {
		return nil, err
	}
	return conn.(*tcpConn), nil
}

// dialWithin is like dialFrom, and gives up after a timeout.
func (m *machine) dialWithin(ctx context.Context, timeout time.Duration, port uint16, to netip.AddrPort) (*tcpConn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return m.dialFrom(ctx, port, to)
}
