package steer

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/adoption/pathrace"
	"sheaf/engine/internal/host/hostconns"
	"sheaf/engine/internal/observe/conntrack"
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
	// races is nil unless the gateway can end the connections, and choose the path for each.
	races *pathrace.Server
	// starvedAt is when a direct connection last failed for lack of file descriptors.
	starvedAt atomic.Int64

	// The site's lock guards this group.
	plan     Plan
	selector selector
	// retired is when the hub gave the server back, or zero.
	retired time.Duration
	// isNew makes the next step enter without a lull. Either the gateway has started without a direct connection, or
	// a running site has been given the server, and nothing has made the devices connect at that moment.
	isNew bool
	lull  lullWait
	// applied is the plan that the host's rules follow.
	applied Plan
	// hostFault and failure describe the last fall-back with causeHost or causeUnreachable.
	hostFault, failure string
	// changed is when the path last changed.
	changed time.Duration
	// directDevices counts the connections that the host does not steer, until countAt.
	directDevices int
	countAt       time.Duration
	// suspect is the source whose handshakes have been stuck since suspectedAt, and stranded has those that were
	// given up for that reason.
	suspect     netip.Prefix
	suspectedAt time.Duration
	stranded    map[netip.Prefix]stranding
	// overridden lists the clients whose packets another program's rule takes. It is read again at overridesAt.
	overridden  []netip.Prefix
	overridesAt time.Duration
	// attempts lists the handshakes that the last reset has cut short, until the rules no longer select them.
	attempts []conntrack.Conn
	// stale lists the connections whose clients are prompted, in the rounds that are left. due is the time of the next
	// round, or of the end of the phase.
	stale  []hostconns.Conn
	rounds int
	due    time.Duration

	// mu guards the fields below, which the packet path uses. Only the holder of the site's lock changes phase and sources.
	mu      sync.Mutex
	phase   phase
	sources []netip.Prefix // sources leaves out the containers, whose packets must come with another address.
	flows   flowTable
	tried   time.Duration
	// foreign is the source of a SYN that no rule should have selected, and foreignAt its time.
	foreign   netip.Addr
	foreignAt time.Duration
	// refused is the source of a SYN that the hub would not accept, and stuck that of a connection whose handshake does
	// not complete. Each step looks at them, in case a container has sent that SYN.
	refused, stuck netip.Addr
	// repeats counts the SYNs that each client has repeated in spite of an answer, since its source last got a packet.
	repeats map[netip.Addr]int
	// terminates is set if the gateway could end the last new connection. It stands for the flows that are not known.
	terminates bool
	// crowdedAt is when a connection could last not be terminated for lack of memory.
	crowdedAt time.Duration
	// watches is changed only by the holder of the site's lock. newcomers has the clients of the SYNs since its last step.
	watches   []*watch
	newcomers []netip.Addr
	// isClosing is set once the gateway stops, and takes no new connection.
	isClosing bool
}

// A handling says what the gateway can do with a new connection.
type handling uint8

const (
	handleAsPackets handling = iota // Its packets enter the tunnel as they are.
	handleProbe                     // They do so because the gateway tests the tunnel.
	handleCrowded                   // They do so only for lack of memory.
	handleTerminated
)

// admitSYN decides on a client's SYN. If it is taken, reply may hold a packet for the client.
func (s *server) admitSYN(now time.Duration, client netip.AddrPort, segment header.TCP, how handling) (_ Verdict, reply []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if selected := s.selects(client.Addr()); !selected || !s.phase.carries() || s.isClosing {
		if !selected && s.phase == phaseTunnel {
			s.foreign, s.foreignAt = client.Addr(), now
		}
		if !selected && s.phase.carries() {
			s.refused = client.Addr()
		}
		return Taken, s.clearAttempt(client)
	}
	s.tried = now
	s.noteArrival(now, client.Addr(), false)
	s.noteNewcomer(client.Addr())
	if how != handleProbe {
		s.noteHandling(how == handleTerminated)
	}
	if how == handleCrowded {
		s.crowdedAt = now
	}
	f := s.flows.open(now, client, segment, how == handleTerminated)
	if f.answered && !f.established {
		s.countRepeat(client.Addr())
	}
	if f.repeats >= stuckRepeats {
		s.stuck = client.Addr()
	}
	return verdictOf(f.terminated), nil
}

// admit is like admitSYN for any other segment.
func (s *server) admit(now time.Duration, client netip.AddrPort, segment header.TCP) (_ Verdict, reply []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	flags := segment.Flags()
	before, known := s.flows.flows[client]
	isReset, isAck := flags.Contains(header.TCPFlagRst), flags.Contains(header.TCPFlagAck)
	mayPass := s.selects(client.Addr()) && (isReset || s.phase.carries())
	// A reset may answer a segment of a connection from before the gateway's start, which its server would go on repeating.
	mayAnswerServer := isReset && !s.terminates
	isTracked := mayPass && s.flows.update(now, client, segment)
	if !isTracked && !(mayPass && mayAnswerServer) {
		if isAck && !isReset {
			reply = netstack.AppendReset(nil, s.address, client, segment.AckNumber())
		}
		s.noteArrival(now, client.Addr(), reply != nil)
		return Taken, reply
	}
	s.noteArrival(now, client.Addr(), false)
	// A segment with bytes or a FIN may be a retransmission, but a bare ACK answers something.
	isBareAck := flags == header.TCPFlagAck && int(segment.DataOffset()) == len(segment)
	if isBareAck || isAck && !isReset && known && !before.established {
		s.noteDelivery(client.Addr())
	}
	return verdictOf(before.terminated || !known && s.terminates), nil
}

// noteHandling records whether the gateway ends new connections. If it has ceased to, that explains the handshakes
// that are stuck. The caller holds mu.
func (s *server) noteHandling(terminates bool) {
	if s.terminates && !terminates {
		clear(s.repeats)
	}
	s.terminates = terminates
}

func verdictOf(terminated bool) Verdict {
	if terminated {
		return ToStack
	}
	return ToHub
}

// answer records that the gateway sends a client its SYN-ACK.
func (s *server) answer(client netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flows.answer(client, true)
}

// passAnswer records that a client is sent the server's own SYN-ACK.
func (s *server) passAnswer(client netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flows.answer(client, false)
}

// exchangesPackets reports whether the server's packets for a client are meant for that host.
func (s *server) exchangesPackets(client netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, known := s.flows.flows[client]
	return known && !f.terminated || !known && !s.terminates
}

// clearAttempt returns a reset without an ACK. A client that is connecting ignores it (RFC 9293 section 3.10.7.3), but
// the host's connection tracking forgets the attempt. The repeated SYN then gets the NAT rule of the direct path.
func (s *server) clearAttempt(client netip.AddrPort) []byte {
	return netstack.AppendReset(nil, s.address, client, 0)
}

// selects reports whether a client's connections are steered. The caller holds mu.
func (s *server) selects(client netip.Addr) bool { return contains(s.sources, client) }

// sourceOf returns the source that contains a client, or the zero value. The caller holds mu.
func (s *server) sourceOf(client netip.Addr) netip.Prefix {
	if i := slices.IndexFunc(s.sources, func(p netip.Prefix) bool { return p.Contains(client) }); i >= 0 {
		return s.sources[i]
	}
	return netip.Prefix{}
}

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
		s.flows, s.foreign, s.repeats = flowTable{}, netip.Addr{}, nil
	}
}

// carries reports whether new connections use the tunnel.
func (s *server) carries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.phase.carries()
}

// knows reports whether a connection began in the tunnel, where its client may have the address that NAT has given it.
func (s *server) knows(c hostconns.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.flows.flows[c.Client]
	_, knownAfterNAT := s.flows.flows[c.Translated]
	return s.phase.carries() && (known || knownAfterNAT)
}

// connections returns the flows that match.
func (s *server) connections(matches func(client netip.Addr, f flow) bool) (flows []conntrack.Conn, incomplete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for client, f := range s.flows.flows {
		if matches(client.Addr(), f) {
			flows = append(flows, conntrack.Conn{Local: client, Remote: s.address, LocalExpects: uint32(f.acked), RemoteExpects: uint32(f.next)})
		}
	}
	return flows, s.flows.incomplete
}

// observe adds what the clients' connections show. It returns the source of a SYN that a NAT rule must have changed,
// if one has come after the rules were final.
func (s *server) observe(o *observation) (foreign netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o.tried, o.served = s.tried, max(o.served, s.flows.served)
	return s.foreignSource()
}

// foreignSource returns the result of observe. The caller holds both locks.
func (s *server) foreignSource() netip.Addr {
	if s.foreignAt > s.due+queueTime {
		return s.foreign
	}
	return netip.Addr{}
}
