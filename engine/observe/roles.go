package observe

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/parsers/ip"
)

const (
	// maxKnownServers limits the servers that [Roles] remembers. A further one evicts the oldest.
	maxKnownServers = 16
	// firstUserPort follows the system ports, which no client picks by chance (RFC 6335 section 6).
	firstUserPort = 1024
)

// Roles tells the client of a packet from its server. It is safe for concurrent use, and takes no lock.
//
// The client usually has the higher port, because ephemeral ports are high (RFC 6335 section 6). A broker's port
// overrides that guess, and a TCP handshake overrides both.
type Roles struct {
	// IsBroker reports whether pub-sub servers listen on a port. It may be nil.
	IsBroker func(port uint16) bool

	// servers lists the servers that the ports alone might misjudge. The slice is replaced, but never modified.
	servers atomic.Pointer[[]netip.AddrPort]
}

// ClientOf returns src or dst, which are the packet's addresses as this side's hosts know them. If nothing decides, it
// returns near.
func (r *Roles) ClientOf(h *ip.Header, src, dst, near netip.Addr) netip.Addr {
	srcPort, dstPort := h.Ports()
	if h.Proto == ip.TCP {
		from, to := netip.AddrPortFrom(src, srcPort), netip.AddrPortFrom(dst, dstPort)
		if client, ok := r.clientOfTCP(layer4.TCPFlags(h), from, to); ok {
			return client
		}
	}

	switch {
	case srcPort > dstPort:
		return src
	case srcPort < dstPort:
		return dst
	}
	return near
}

// clientOfTCP returns the client if a handshake or a broker's port identifies it.
func (r *Roles) clientOfTCP(flags header.TCPFlags, from, to netip.AddrPort) (client netip.Addr, ok bool) {
	const syn, ack = header.TCPFlagSyn, header.TCPFlagAck
	switch flags & (syn | ack) {
	case syn: // The port may have been a server's before.
		r.forget(from)
		return from.Addr(), true
	case syn | ack:
		if from.Port() >= to.Port() || r.isHighBroker(from.Port(), to.Port()) {
			r.remember(from)
		}
		return to.Addr(), true
	}

	high, low := from, to
	if low.Port() > high.Port() {
		high, low = low, high
	}
	switch servers := r.load(); {
	case slices.Contains(servers, high):
		return low.Addr(), true
	case slices.Contains(servers, low):
		return high.Addr(), true
	}
	// The connection may be older than this gateway.
	return low.Addr(), r.isHighBroker(low.Port(), high.Port())
}

// isHighBroker reports whether the higher port of a connection looks like its server's. A client may also have picked
// that port by chance.
func (r *Roles) isHighBroker(low, high uint16) bool {
	return r.IsBroker != nil && low >= firstUserPort && !r.IsBroker(low) && r.IsBroker(high)
}

func (r *Roles) load() []netip.AddrPort {
	if servers := r.servers.Load(); servers != nil {
		return *servers
	}
	return nil
}

// remember adds a server to the list. Of two changes at once, one may be lost until the next handshake.
func (r *Roles) remember(server netip.AddrPort) {
	if servers := r.load(); !slices.Contains(servers, server) {
		kept := servers[max(len(servers)+1-maxKnownServers, 0):]
		r.servers.Store(new(append(slices.Clone(kept), server)))
	}
}

func (r *Roles) forget(server netip.AddrPort) {
	servers := r.load()
	if i := slices.Index(servers, server); i >= 0 {
		r.servers.Store(new(slices.Delete(slices.Clone(servers), i, i+1)))
	}
}
