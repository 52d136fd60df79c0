package engine

import (
	"log/slog"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/host/hostconns"
	"sheaf/engine/limit"
	"sheaf/engine/observe"
	"sheaf/engine/packet/layer4"
	"sheaf/engine/packet/prefixmap"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split"
	"sheaf/engine/split/stream"
	"sheaf/engine/status"
	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/supersegment"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// inbound is the path of a packet from a peer to this end. It runs on the lane's reading goroutine:
//
//  1. The lane decodes a frame and calls deliver with its packets.
//  2. Split mode takes its segments. The peer's meter drops the other packets if they exceed its rate.
//  3. If the peer has a map, the sources are translated.
//  4. filter drops the packets whose source or destination the peer may not use.
//  5. The detour takes the packets of its own connections.
//  6. write passes the rest to the local ports, alternating with other peers.
//
// deliverWhole takes a super-segment through the same steps.
type inbound struct {
	clock      peers.Clock
	router     *routes.Router
	local      *localSide
	log        *slog.Logger
	contention contention
	rejecter   rejecter
	detour     detour
	split      *split.Proxy
	udpSockets hostconns.UDPSockets
}

// deliver handles the packets of one frame. They are borrowed until it returns, and the slice is
// overwritten.
func (in *inbound) deliver(p *peers.Peer, class tunnel.Class, packets [][]byte) {
	now := in.clock.Now()
	if class == tunnel.ClassMessages && p.Split.WasEnabled() {
		packets = in.takeSegments(now, p, packets)
	}

	n := p.Meter.Admit(now, class, packets)
	if excess := len(packets) - n; excess > 0 {
		p.Refused.Rate.Add(uint64(excess))
		p.CountRefused(now, packets[n:]...)
		var h ip.Header
		_ = h.Parse(packets[n]) // Only the addresses have to be valid.
		p.Attempts.Dropped(now, tunnel.Received, &h, observe.RateLimited)
		in.log.Warn("packets refused: the peer exceeded its rate limit",
			"peer", p.Name, "lane", class, "packets", excess)
	}

	if m := p.PrefixMap.Load(); m != nil {
		buf := translationBuffers.Get().(*[]byte)
		defer translationBuffers.Put(buf)
		*buf = appendTranslated((*buf)[:0], m, packets[:n])
	}

	permitted := in.detour.divert(now, p, in.filter(now, p, packets[:n]))
	if class == tunnel.ClassMessages && p.Split.WasEnabled() {
		permitted = slices.DeleteFunc(permitted, in.isSecondAnswer)
	}
	in.write(now, p, permitted)
}

// write passes a peer's packets to the local ports, a quantum at a time.
func (in *inbound) write(now time.Duration, p *peers.Peer, packets [][]byte) {
	for chunk := range slices.Chunk(packets, in.contention.quantum(now, p)) {
		if err := in.local.write(chunk); err != nil && !lifecycle.IsClosed(err) {
			in.log.Warn("packets not delivered", "peer", p.Name, "packets", len(chunk), "err", err)
		}
		if len(chunk) == sharedQuantum {
			runtime.Gosched() // Otherwise this goroutine retakes the port before a waiting one wakes.
		}
	}
}

// takeSegments gives split mode its segments, and returns the other packets. Segments pass the same
// filter. They are never dropped for their rate: the lane waits before its next frame instead.
func (in *inbound) takeSegments(now time.Duration, p *peers.Peer, packets [][]byte) [][]byte {
	buf := translationBuffers.Get().(*[]byte)
	defer translationBuffers.Put(buf)

	others, bytes := p.Split.Receive(now, packets, func(segment []byte, isReply bool) bool {
		one := [][]byte{segment}
		if m := p.PrefixMap.Load(); m != nil {
			*buf = appendTranslated((*buf)[:0], m, one)
		}
		if isReply && in.acceptReply(now, p, one[0]) {
			return true
		}
		return len(in.filter(now, p, one)) == 1
	})

	if bytes > 0 {
		p.Meter.Charge(now, len(packets)-len(others), bytes)
	}
	return others
}

// acceptReply is filter for a segment of a stream that this end has opened, to which reach does not apply. It leaves
// the segments that it does not accept to filter.
func (in *inbound) acceptReply(now time.Duration, p *peers.Peer, segment []byte) bool {
	var h ip.Header
	_ = h.Parse(segment) // Split mode has parsed it.
	if !in.sourceAllowed(p, &h, h.Src()) || in.router.Locate(h.Dst()).Zone == routes.ZonePeers {
		return false
	}
	in.noteAccepted(now, p, &h, supersegment.Single(segment))
	return true
}

// noteStream records a split connection that a host at this end has opened. The server's last packets, such as a reset
// or a repeated FIN, cross in packet mode if the peer has forgotten the connection by then. They are replies too.
func (in *inbound) noteStream(p *peers.Peer, client, server netip.AddrPort, isOpen bool) {
	if in.router.Locate(client.Addr()).Zone != routes.ZonePeers {
		p.Outgoing.SetConnection(in.clock.Now(), client, server, isOpen)
	}
}

// isSecondAnswer reports whether a packet would complete a handshake that split mode is answering.
func (in *inbound) isSecondAnswer(packet []byte) bool {
	var h ip.Header
	return h.Parse(packet) == nil && in.split.IsSecondAnswer(&h)
}

var translationBuffers = sync.Pool{New: func() any { return new([]byte) }}

// appendTranslated replaces each packet by a translated copy in dst. The originals belong to the
// decoder.
func appendTranslated(dst []byte, m *prefixmap.Map, packets [][]byte) []byte {
	for i, b := range packets {
		dst = append(dst, b...)
		packets[i] = slices.Clip(dst[len(dst)-len(b):])
		m.Inbound(packets[i])
	}
	return dst
}

// A ruling says whether a peer may send a packet, or which of its settings forbids that.
type ruling uint8

const (
	packetPermitted ruling = iota
	sourceNotAllowed
	destinationOutOfReach
)

// judge applies a peer's permissions to a packet. It decides for single packets and for super-segments alike, so every
// rule belongs here.
func (in *inbound) judge(now time.Duration, p *peers.Peer, h *ip.Header) ruling {
	switch {
	case !in.sourceAllowed(p, h, h.Src()):
		return sourceNotAllowed
	case !in.destinationAllowed(now, p, h, h.Dst()):
		return destinationOutOfReach
	}
	return packetPermitted
}

// permitsConnection implements [restart.Gateway.Permits]. It asks what judge would say about a new connection.
func (in *inbound) permitsConnection(p *peers.Peer, remote, local netip.AddrPort, isLocalClient bool) bool {
	if p == nil {
		if in.local.hasGuests() && in.local.guests.BehindRouter(remote.Addr()) {
			return true
		}
		route := in.router.Locate(remote.Addr()).Route
		return route != nil && slices.ContainsFunc(route.Sources, func(p *peers.Peer) bool {
			return in.permitsConnection(p, remote, local, isLocalClient)
		})
	}

	var h ip.Header
	isValid := remote.IsValid() && local.IsValid() && remote.Addr().Is4() == local.Addr().Is4() &&
		h.Parse(tcpsegment.AppendSYN(nil, remote, local, isLocalClient)) == nil
	if !isValid || p.Reach.Load() == nil || !in.sourceAllowed(p, &h, remote.Addr()) {
		return false
	}
	return isLocalClient || in.isWithinReach(p, &h, local.Addr(), in.router.Locate(local.Addr()))
}

// filter returns the permitted packets in order, reusing the slice. It counts the others and logs
// the first of them.
func (in *inbound) filter(now time.Duration, p *peers.Peer, packets [][]byte) [][]byte {
	var h ip.Header
	keep := packets[:0]
	for i, b := range packets {
		_ = h.Parse(b) // Only the addresses have to be valid.

		var message, setting string
		var result observe.Result
		switch in.judge(now, p, &h) {
		case sourceNotAllowed:
			p.Refused.Source.Add(1)
			result = observe.NotAllowed
			message = "packet refused: source is outside the peer's allowed subnets"
			setting = "allowed"
		case destinationOutOfReach:
			if p.Adopted.HasGivenBack(&h) { // The client repeats its SYN on the direct path.
				p.CountRefused(now, b)
				continue
			}
			p.Refused.Reach.Add(1)
			result = observe.OutOfReach
			in.rejecter.reject(now, p, &h)
			message = "packet refused: destination is outside the peer's reach"
			setting = "reach"
		case packetPermitted:
			keep = append(keep, b)
			in.noteAccepted(now, p, &h, supersegment.Single(b))
			continue
		}

		p.CountRefused(now, b)
		if isFirstRefusal := len(keep) == i; isFirstRefusal {
			src, dst := h.Src(), h.Dst()
			p.Attempts.Dropped(now, tunnel.Received, &h, result)
			p.Symptoms.Refused(now, status.RefusedPacket{Key: setting, From: src, To: dst})
			_, port := h.Ports()
			in.log.Warn(message, "peer", p.Name, "from", src, "to", dst, "port", port)
		}
	}
	return keep
}

// noteAccepted records a packet that the peer may send, and counts the hosts' packets that it stands for.
func (in *inbound) noteAccepted(now time.Duration, p *peers.Peer, h *ip.Header, count supersegment.Count) {
	in.noteRejection(now, p, h)
	if !stream.IsSegment(h.Packet) { // Split mode records its own attempts and connections.
		p.Attempts.Observe(now, tunnel.Received, h)
		p.Outgoing.Received(now, h)
	}
	p.PacketMode.Received(now, h)
	p.CountReceived(now, h, count)
}

// noteRejection records a packet if it says that the peer's reach setting has denied another.
func (in *inbound) noteRejection(now time.Duration, p *peers.Peer, h *ip.Header) {
	to, ok := netstack.Rejected(h)
	if !ok {
		return
	}
	p.Attempts.Rejected(now, h)
	if p.Symptoms.Rejected(now, to) {
		in.log.Warn("packet rejected by the peer: its reach setting for this gateway excludes the destination",
			"peer", p.Name, "from", h.Dst(), "to", to.Addr(), "port", to.Port())
	}
}

// sourceAllowed enforces the peer's allowed setting.
func (in *inbound) sourceAllowed(p *peers.Peer, h *ip.Header, src netip.Addr) bool {
	if h.Version == 0 {
		return false
	}
	if in.local.hasGuests() && in.local.guests.Spoofed(src) {
		return false
	}
	return in.detour.maySend(p, *h, in.router.BelongsTo(src, p) || in.isRelatedError(p, h))
}

// destinationAllowed enforces the peer's reach setting. The hosts at this end may always receive replies to their own
// requests.
func (in *inbound) destinationAllowed(now time.Duration, p *peers.Peer, h *ip.Header, dst netip.Addr) bool {
	at := in.router.Locate(dst)
	switch {
	case in.isWithinReach(p, h, dst, at):
		p.Outgoing.Permitted(now, h)
		return true
	case p.Outgoing.IsOpenedByPeer(now, h): // The destination has left the peer's reach since then.
		return false
	case p.Outgoing.IsReply(now, h), in.isRelatedError(p, h) && p.Outgoing.IsQuotedBy(now, h):
		return true
	}
	return at.Zone == routes.ZoneGateway && (in.isAuxiliary(p, h) || in.isReplyToHost(now, h))
}

// isWithinReach reports whether the peer may open a flow with a packet. Adopted servers are always permitted,
// and servers whose TLS the gateway terminates count as local.
func (in *inbound) isWithinReach(p *peers.Peer, h *ip.Header, dst netip.Addr, at routes.Location) bool {
	reach := p.Reach.Load()
	if at.Within(reach, dst) {
		return true
	}
	if reach.Local && in.local.tlsStack != nil && in.local.tlsStack.Accepts(h.Packet) {
		return true
	}
	if p.Adopted.Permits(h) {
		return true
	}

	_, port := h.Ports()
	for _, service := range reach.Services {
		if service.Addr() == dst && (service.Port() == port || in.isAuxiliary(p, h)) {
			return true
		}
	}
	return false
}

// isRelatedError reports whether a packet is an ICMP error about a packet that was sent to the peer.
// Path MTU discovery needs such errors, and they come from routers that nobody lists in allowed.
func (in *inbound) isRelatedError(p *peers.Peer, h *ip.Header) bool {
	src, dst, ok := netstack.Quoted(h.Packet)
	return ok && in.router.BelongsTo(dst, p) && !in.router.BelongsTo(src, p)
}

// isAuxiliary reports whether a packet has no ports and may accompany any permitted flow. That is
// true of pings, of related ICMP errors, and of later fragments, which are useless without the first.
func (in *inbound) isAuxiliary(p *peers.Peer, h *ip.Header) bool {
	request, reply := layer4.Echo(h)
	return request || reply || h.Fragment == ip.Later || in.isRelatedError(p, h)
}

// isReplyToHost reports whether a packet cannot start a conversation with the gateway's host, whose sockets outlast a
// restart of the gateway. For TCP that is any segment with ACK or RST, which no listener accepts (RFC 9293 section
// 3.10.7.2). For UDP it is a datagram for a socket that is connected to its sender.
func (in *inbound) isReplyToHost(now time.Duration, h *ip.Header) bool {
	if h.Proto == ip.UDP {
		from, to := h.Ports()
		return in.local.tun != nil &&
			in.udpSockets.IsConnected(now, netip.AddrPortFrom(h.Dst(), to), netip.AddrPortFrom(h.Src(), from))
	}
	return layer4.TCPFlags(h).Intersects(header.TCPFlagAck | header.TCPFlagRst)
}

const (
	// fullQuantum is how many packets a peer writes before another may write. It is one batch of the
	// TUN interface. A whole frame could occupy the interface for many milliseconds.
	fullQuantum = 128
	// sharedQuantum applies for one second after two peers have both been active. A packet can cost
	// 20 µs, so the full quantum of a flood would add several milliseconds to the other peer's latency.
	sharedQuantum = 16
)

// contention detects whether several peers compete for the local ports.
type contention struct {
	last        atomic.Pointer[peers.Peer]
	sharedUntil atomic.Int64
}

// quantum records that p is active, and returns how many packets it may write at a time.
func (t *contention) quantum(now time.Duration, p *peers.Peer) int {
	if last := t.last.Swap(p); last != p && last != nil {
		t.sharedUntil.Store(int64(now + time.Second))
	}
	if int64(now) < t.sharedUntil.Load() {
		return sharedQuantum
	}
	return fullQuantum
}

// rejecter answers the packets that reach denies, so that their senders need not wait for a timeout.
// Its zero value is ready for concurrent use.
type rejecter struct {
	mu sync.Mutex
	// limit is nil until the first packet is rejected.
	limit *limit.ICMPLimiter
	buf   []byte
}

// reject sends the peer an ICMP error, which tells its gateway the reason. A SYN also gets a reset,
// because some hosts ignore ICMP errors while they connect (RFC 5461 section 2).
func (r *rejecter) reject(now time.Duration, p *peers.Peer, h *ip.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.limit == nil {
		r.limit = limit.NewICMPLimiter()
	}
	if layer4.TCPFlags(h).Contains(header.TCPFlagRst) || !r.limit.Allow(now, h, &p.RejectReserve) {
		return
	}

	report, reset := netstack.AppendRejection(r.buf[:0], h.Packet)
	for _, b := range [][]byte{report, reset} {
		if b != nil {
			r.buf = report
			p.PrefixMap.Load().Outbound(b)
			p.Lanes[tunnel.ClassMessages].Enqueue(now, b)
		}
	}
}
