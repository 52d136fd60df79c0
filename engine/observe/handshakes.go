package observe

import (
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/host/localnet"
	"sheaf/engine/packet/layer4"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file derives attempts from packets, which are borrowed for each call.
//
// A gateway's probe tries several source addresses, so its failures are no evidence about the clients.
// Its packets count only if it succeeds, or if reach excludes the server for every source.

// duplicateTime is how long after a success a SYN may be a late copy, which the server need not answer.
const duplicateTime = time.Second

// handshakeStep returns Pending for a SYN or a ping, the result for a reply, and otherwise Unknown.
func handshakeStep(h *ip.Header) Result {
	const (
		syn = header.TCPFlagSyn
		ack = header.TCPFlagAck
		rst = header.TCPFlagRst
	)
	request, reply := layer4.Echo(h)
	switch flags := layer4.TCPFlags(h) & (syn | ack | rst); {
	case request, flags == syn:
		return Pending
	case reply, flags == syn|ack:
		return Connected
	case flags == rst|ack:
		return Refused
	}
	return Unknown
}

// Observe examines a packet that is being carried in packet mode. It takes the lock only for SYNs,
// pings and their replies.
func (t *Attempts) Observe(now time.Duration, d tunnel.Direction, h *ip.Header) {
	step := handshakeStep(h)
	if step == Unknown || h.Dst().IsMulticast() {
		return
	}
	client, server := endpoints(h)
	if step != Pending {
		d = 1 - d
		client, server = server, client
	}
	path := Path{d, client.Addr(), server}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch a := t.find(now, path); {
	case localnet.IsOwnPort(client.Port()):
		if step == Connected {
			t.record(now, Path{Direction: d, Server: server}, Connected)
		}
	case step == Pending:
		if a == nil || a.Result != Connected || now-a.At >= duplicateTime {
			a = t.record(now, path, Pending)
		}
		a.port = client.Port()
	case a == nil:
	case step == Connected, a.port == client.Port(): // Any other reset ends an open connection.
		t.record(now, path, step)
	}
}

// Dropped records a client's packet that one of the gateways has refused to deliver. The end of an earlier
// connection is no attempt, and nor is an ICMP error about one.
func (t *Attempts) Dropped(now time.Duration, d tunnel.Direction, h *ip.Header, why Result) {
	if h.Version == 0 || endsConnection(h) {
		return
	}
	client, server := endpoints(h)
	path := Path{d, client.Addr(), server}
	isProbe := localnet.IsOwnPort(client.Port())
	switch {
	case isProbe && why != OutOfReach:
		return
	case isProbe && d == tunnel.Sent:
		path.Client = netip.Addr{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier := t.find(now, path)
	hasClientFailed := earlier != nil && earlier.Result.Failed() && !earlier.IsProbe
	a := t.record(now, path, why)
	a.Datagram = t.classify(h, server.Port())
	a.IsProbe = isProbe && !hasClientFailed
}

// classify says whether a packet for a port is a datagram that belongs to no broker. The caller holds mu.
func (t *Attempts) classify(h *ip.Header, port uint16) ForeignDatagram {
	switch {
	case rtpsMessage(h) != nil:
		return RTPS
	case h.Proto == ip.UDP && !slices.Contains(t.udpPorts, port):
		return UnknownDatagram
	}
	return NoForeignDatagram
}

// endsConnection reports whether a packet is a FIN, a reset or an ICMP error about a segment.
func endsConnection(h *ip.Header) bool {
	_, _, isOfConnection := layer4.ConnectionOf(h)
	return isOfConnection && (h.Proto != ip.TCP || layer4.TCPFlags(h).Intersects(header.TCPFlagFin|header.TCPFlagRst))
}

// Rejected records the packet that the peer has quoted in a valid rejection.
func (t *Attempts) Rejected(now time.Duration, rejection *ip.Header) {
	var quote ip.Header
	_ = quote.Parse(rejection.Payload()[header.ICMPv4MinimumSize:]) // ICMPv6 has the same offset.
	t.Dropped(now, tunnel.Sent, &quote, OutOfReach)
}

func endpoints(h *ip.Header) (src, dst netip.AddrPort) {
	from, to := h.Ports()
	return netip.AddrPortFrom(h.Src(), from), netip.AddrPortFrom(h.Dst(), to)
}
