package limit

import (
	"net/netip"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// briefTime is how long a silent flow is remembered at least, as RFC 4787 (REQ-5) recommends for a NAT.
	briefTime = 5 * time.Minute
	// maxGeneration is how many newer flows it takes to displace one. The eight generations of an Outgoing take
	// at most 3 MB.
	maxGeneration = 4096
)

// Outgoing remembers the flows that hosts at this end have opened to one peer's subnets, so that their replies can be
// let in. A TCP connection is opened by its SYN. UDP and pings have no handshake, so any datagram or request opens
// their flow, unless the peer has opened it before. The zero value is empty, and is safe for concurrent use.
//
// It has these limitations:
//
//   - An Outgoing never knows a connection that was open before this gateway started.
//   - An Outgoing forgets a flow when 4,096 newer flows to the same peer have displaced it. That does not affect a TCP
//     connection or a connected UDP socket of the gateway's own host, whose replies are admitted for as long as the
//     socket exists, also after a restart. For UDP, the kernel needs udp_diag.
//   - An Outgoing remembers that the peer sent a flow's first datagram, so removing a UDP server from reach ends the
//     flow even if the server keeps sending. Once the flow is forgotten, which also happens after 5 to 10 minutes of
//     silence, the server's next datagram counts as a new flow from this side, and the peer may answer it. A connected
//     socket on the gateway's host has the same effect.
type Outgoing struct {
	mu sync.Mutex
	// established has the open TCP connections, which may be silent for any time. The other flows are in brief,
	// so that a port scan displaces no connection. The source of a key is the host at this end.
	established, brief flowSet
	// udp also has the flows that the peer's reach permits, because that setting can change while they last.
	udp openers
}

// Sent records a packet that goes to the peer. If it could open a flow, isWanted says whether to remember that.
func (o *Outgoing) Sent(now time.Duration, h *ip.Header, isWanted func() bool) {
	flags := layer4.TCPFlags(h)
	isPing, _ := layer4.Echo(h)
	isSYN := flags&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) == header.TCPFlagSyn
	switch {
	case isDatagram(h):
		opener := o.recordDatagram(now, flowOf(h), thisSide)
		if opener == thisSide && isWanted() {
			o.open(now, flowOf(h))
		}
	case isSYN || isPing:
		if isWanted() {
			o.open(now, flowOf(h))
		}
	case flags.Intersects(header.TCPFlagFin | header.TCPFlagRst):
		o.close(now, flowOf(h))
	}
}

// Permitted records a packet that the peer may send even if it is no reply.
func (o *Outgoing) Permitted(now time.Duration, h *ip.Header) {
	if isDatagram(h) {
		o.recordDatagram(now, flowOf(h).Reverse(), peerSide)
	}
}

// IsOpenedByPeer reports whether a packet from the peer belongs to a UDP flow that the peer has opened, and keeps the
// record of who has opened the flow alive.
func (o *Outgoing) IsOpenedByPeer(now time.Duration, h *ip.Header) bool {
	if !isDatagram(h) {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	opener, isKnown := o.udp.find(now, flowOf(h).Reverse())
	return isKnown && opener == peerSide
}

// Received records a packet that has been let in.
func (o *Outgoing) Received(now time.Duration, h *ip.Header) {
	switch flags := layer4.TCPFlags(h); {
	case flags.Contains(header.TCPFlagRst):
		o.close(now, flowOf(h).Reverse())
	case flags.Contains(header.TCPFlagSyn | header.TCPFlagAck):
		o.establish(now, flowOf(h).Reverse())
	}
}

// SetConnection records that a TCP connection whose packets do not cross the tunnel is open, or has been closed.
func (o *Outgoing) SetConnection(now time.Duration, client, server netip.AddrPort, isOpen bool) {
	key := layer4.TCPFlow(client, server)
	if !isOpen {
		o.close(now, key)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.established.add(now, key)
}

// IsReply reports whether a packet from the peer answers a flow, and keeps that flow alive. A TCP segment needs ACK or
// RST, so that it cannot open a connection between the same ports.
func (o *Outgoing) IsReply(now time.Duration, h *ip.Header) bool {
	_, isPong := layer4.Echo(h)
	canReply := h.Proto == ip.UDP || h.Fragment == ip.Later || isPong ||
		layer4.TCPFlags(h).Intersects(header.TCPFlagAck|header.TCPFlagRst)
	if !canReply {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.touch(now, flowOf(h).Reverse()) {
		return false
	}
	if h.Fragment == ip.First { // The other fragments have no ports.
		o.brief.add(now, parsers.KeyOf(h).Reverse())
	}
	return true
}

// IsQuotedBy reports whether a valid ICMP error from the peer is about a packet of a flow.
func (o *Outgoing) IsQuotedBy(now time.Duration, h *ip.Header) bool {
	var quoted ip.Header
	if quoted.Parse(h.Payload()[header.ICMPv4MinimumSize:]) != nil { // The header of ICMPv6 has the same size.
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.touch(now, flowOf(&quoted))
}

// isDatagram reports whether a packet has a UDP header.
func isDatagram(h *ip.Header) bool { return h.Proto == ip.UDP && h.Fragment != ip.Later }

// flowOf is like [parsers.KeyOf], but has the ports of a first fragment.
func flowOf(h *ip.Header) parsers.FlowKey {
	key := parsers.KeyOf(h)
	key.SrcPort, key.DstPort = h.Ports()
	return key
}

// touch reports whether a flow is known, and makes it the newest. The caller holds mu.
func (o *Outgoing) touch(now time.Duration, key parsers.FlowKey) bool {
	o.brief.expire(now)
	return o.established.touch(now, key) || o.brief.touch(now, key)
}

func (o *Outgoing) recordDatagram(now time.Duration, key parsers.FlowKey, sender side) (opener side) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.udp.record(now, key, sender)
}

func (o *Outgoing) open(now time.Duration, key parsers.FlowKey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.brief.expire(now)
	o.brief.add(now, key)
}

func (o *Outgoing) establish(now time.Duration, key parsers.FlowKey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.brief.expire(now)
	if o.brief.remove(key) {
		o.established.add(now, key)
	}
}

// close lets a connection expire once its last segments have passed.
func (o *Outgoing) close(now time.Duration, key parsers.FlowKey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.brief.expire(now)
	if o.established.remove(key) {
		o.brief.add(now, key)
	}
}

// A flowSet holds two generations of flows. It forgets the older one when the newer one is full.
type flowSet struct {
	current, previous map[parsers.FlowKey]bool
	began             time.Duration // began is when the current generation began.
}

func (s *flowSet) add(now time.Duration, key parsers.FlowKey) {
	if s.current[key] {
		return
	}
	if len(s.current) >= maxGeneration {
		s.rotate(now)
	}
	if s.current == nil {
		s.current = map[parsers.FlowKey]bool{}
	}
	s.current[key] = true
}

// touch reports whether the set has a flow, and moves that to the current generation.
func (s *flowSet) touch(now time.Duration, key parsers.FlowKey) bool {
	if s.previous[key] {
		delete(s.previous, key)
		s.add(now, key)
	}
	return s.current[key]
}

// remove reports whether the set had the flow.
func (s *flowSet) remove(key parsers.FlowKey) bool {
	had := s.current[key] || s.previous[key]
	delete(s.current, key)
	delete(s.previous, key)
	return had
}

// expire forgets the flows that have been silent for a whole generation of briefTime.
func (s *flowSet) expire(now time.Duration) {
	switch age := now - s.began; {
	case age >= 2*briefTime:
		*s = flowSet{began: now}
	case age >= briefTime:
		s.rotate(now)
	}
}

func (s *flowSet) rotate(now time.Duration) { *s = flowSet{previous: s.current, began: now} }
