package steer

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/conntrack"
	"sheaf/engine/internal/hostconns"
	"sheaf/netstack"
)

// A phase says where the host sends the packets for a server, and what the gateway does with them.
type phase uint8

const (
	phaseDirect   phase = iota // The host has no rules. Packets that were already queued are refused.
	phaseEntering              // New connections use the tunnel, and the direct ones are being reset.
	phaseTunnel                // All connections use the tunnel.
	phaseLeaving               // The host still has its rules, but all connections are reset.
)

func (p phase) carries() bool { return p == phaseEntering || p == phaseTunnel }

// A server is one adopted address and port.
type server struct {
	address netip.AddrPort

	// The site's lock guards this group.
	plan     Plan
	selector selector
	// retired is when the hub gave the server back, or zero.
	retired time.Duration
	// applied is the plan that the host's rules follow.
	applied Plan
	// hostFault and failure describe the last fall-back with causeHost or causeUnreachable.
	hostFault, failure string
	// changed is when the path last changed.
	changed time.Duration
	// directDevices counts the connections that the host does not steer, until countAt.
	directDevices int
	countAt       time.Duration
	// stale lists the connections whose clients are prompted, in the rounds that are left. due is the time of the next
	// round, or of the end of the phase.
	stale  []hostconns.Conn
	rounds int
	due    time.Duration

	// mu guards the fields below, which the packet path uses. Only the holder of the site's lock changes phase and sources.
	mu      sync.Mutex
	phase   phase
	sources []netip.Prefix
	flows   flowTable
	// sockets holds the connections that a firewall rule has redirected to the gateway.
	sockets map[netip.AddrPort]*socket
	tried   time.Duration
	// foreign is the source of a SYN that no rule should have selected, and foreignAt its time.
	foreign   netip.Addr
	foreignAt time.Duration
}

// A socket is a redirected connection. The gateway does not see its packets.
type socket struct {
	opened time.Duration
	reset  func()
}

// admit decides on a client's segment. If it must not enter the tunnel, reply may hold a packet for the client.
func (s *server) admit(now time.Duration, client netip.AddrPort, segment header.TCP) (pass bool, reply []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	flags := segment.Flags() & (header.TCPFlagSyn | header.TCPFlagAck | header.TCPFlagRst)
	selected := s.selects(client.Addr())
	switch {
	case flags == header.TCPFlagSyn && selected && s.phase.carries():
		s.tried = now
		s.flows.open(now, client, segment)
		return true, nil
	case flags == header.TCPFlagSyn:
		if s.phase == phaseTunnel {
			s.foreign, s.foreignAt = client.Addr(), now
		}
		return false, s.clearAttempt(client)
	case flags.Contains(header.TCPFlagRst):
		return selected && s.flows.update(now, client, segment), nil
	case selected && s.phase.carries() && s.flows.update(now, client, segment):
		return true, nil
	case flags.Contains(header.TCPFlagAck):
		return false, netstack.AppendReset(nil, s.address, client, segment.AckNumber())
	}
	return false, nil
}

// clearAttempt returns a reset without an ACK. A client that is connecting ignores it (RFC 9293 section 3.10.7.3), but
// the host's connection tracking forgets the attempt. The repeated SYN then gets the NAT rule of the direct path.
func (s *server) clearAttempt(client netip.AddrPort) []byte {
	return netstack.AppendReset(nil, s.address, client, 0)
}

// selects reports whether a client's connections are steered. The caller holds mu.
func (s *server) selects(client netip.Addr) bool { return contains(s.sources, client) }

func contains(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// enter changes the phase, and the sources unless they are nil.
func (s *server) enter(p phase, sources []netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.phase = p
	if sources != nil {
		s.sources = sources
	}
	if p == phaseDirect {
		s.flows, s.foreign = flowTable{}, netip.Addr{}
	}
}

// carries reports whether new connections use the tunnel.
func (s *server) carries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.phase.carries()
}

// knows reports whether a client's connection began in the tunnel.
func (s *server) knows(client netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.flows.flows[client]
	return s.phase.carries() && (known || s.sockets[client] != nil)
}

// connections returns the connections whose clients are outside the given sources.
func (s *server) connections(except []netip.Prefix) (flows []conntrack.Conn, sockets []*socket, incomplete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for client, f := range s.flows.flows {
		if !contains(except, client.Addr()) {
			flows = append(flows, conntrack.Conn{Local: client, Remote: s.address, LocalExpects: uint32(f.acked), RemoteExpects: uint32(f.next)})
		}
	}
	for client, c := range s.sockets {
		if !contains(except, client.Addr()) {
			sockets = append(sockets, c)
		}
	}
	return flows, sockets, s.flows.incomplete
}

// track records a redirected connection, and reports whether it may use the tunnel.
func (s *server) track(client netip.AddrPort, c *socket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.phase.carries() || !s.selects(client.Addr()) {
		return false
	}
	if s.sockets == nil {
		s.sockets = map[netip.AddrPort]*socket{}
	}
	s.sockets[client], s.tried = c, c.opened
	return true
}

func (s *server) untrack(client netip.AddrPort, c *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sockets[client] == c {
		delete(s.sockets, client)
	}
}

// observe adds what the clients' connections show. It returns the source of a SYN that a NAT rule must have changed,
// if one has come after the rules were final.
func (s *server) observe(o *observation) (foreign netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o.tried, o.served = s.tried, max(o.served, s.flows.served)
	if s.foreignAt > s.due+queueTime {
		return s.foreign
	}
	return netip.Addr{}
}
