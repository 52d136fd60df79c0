package forecast

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/parsers/ip"
	"sheaf/tools/replay"
)

// strayRatio is how many times more bytes must stay within a host or go to a group for those in a LAN to count as strays.
const strayRatio = 10

// LocalTraffic is the part of a capture that stays within its site.
type LocalTraffic struct {
	// Bytes counts the packets that were left out.
	Bytes uint64
	// Busiest is the server with the most of those bytes. It is invalid if none has had data.
	Busiest      netip.AddrPort
	busiestBytes uint64
	// These count the packets that were taken to cross the link although they do not, because the capture has
	// nothing more distant. Unrouted has those that no router forwards, and Subnet those within one subnet.
	Unrouted, Subnet uint64
}

// OtherTraffic is the part of a capture that crosses the link, but that an adoption does not move into the tunnel.
type OtherTraffic struct {
	Bytes uint64
	// Direct is the part of those bytes that the forecast counts in full. Routes take the rest into the tunnel.
	Direct uint64
	// Routes has the addresses of those routes. It is nil if the capture does not show which routes the site needs.
	Routes []netip.Addr
	// Busiest is the server with the most bytes, apart from those in Routes. It is nil unless that server uses TCP.
	Busiest *Broker
	// MayHideBroker is set if the capture shows no broker at all, and its busiest server uses TLS.
	// Busiest is then that server.
	MayHideBroker bool
}

// A network decides which of a capture's conversations cross the link. Those with remote hosts always do. If no broker
// is remote, as in a trial on a desk, the link is taken to lie in front of the most distant brokers.
type network struct {
	named   replay.Endpoint // named is the broker that the user has given, if any.
	servers serverTable
	hops    hopTable
	// farthest is the distance of the most distant broker. Unless hasBroker is set, it is that of any
	// server that is no stray.
	farthest  distance
	hasBroker bool
	local     LocalTraffic
	adoption  adoption
	// other counts the bytes that cross the link, but belong to no adopted server. routed has those of them with a route.
	other, routed uint64
}

func newNetwork(cfg *replay.Config) *network {
	servers := serverTable{
		registry: cfg.Lane.Registry, secrets: cfg.Secrets,
		all: map[service]*server{}, connections: map[connectionKey]*connection{},
	}
	return &network{named: cfg.Broker, servers: servers, hops: hopTable{}}
}

// add takes the next packet.
func (n *network) add(at time.Duration, p packet) {
	n.hops.add(p.sender(), p.ttl)
	s := n.servers.add(at, p)
	if s != nil && p.client != s.client && n.hops.between(p.client, s.Addr()) > n.distanceOf(s) {
		s.client = p.client
	}
}

func (n *network) distanceOf(s *server) distance { return n.hops.between(s.client, s.Addr()) }

func (n *network) isNamed(s service) bool {
	return s.IsValid() && s.Addr() == n.named.Addr && (n.named.Port == 0 || n.named.Port == s.Port())
}

func (n *network) isBroker(s service) bool { return n.isNamed(s) || n.servers.isBroker(s) }

// locateLink brings the answers of crosses and the adoption up to date with the packets so far.
func (n *network) locateLink() {
	var ofBrokers, ofAll distance
	var bytes [remote + 1]uint64
	n.hasBroker = false
	for _, s := range n.servers.all {
		bytes[n.distanceOf(s)] += s.bytes
		ofAll = max(ofAll, n.distanceOf(s))
		if n.isBroker(s.service) {
			n.hasBroker = true
			ofBrokers = max(ofBrokers, n.distanceOf(s))
		}
	}

	switch {
	case n.hasBroker:
		n.farthest = ofBrokers
	case ofAll == sameSubnet && bytes[sameSubnet] < bytes[unrouted]/strayRatio:
		// Nothing has passed a router, so only the bytes show what the capture is about.
		n.farthest = unrouted
	default:
		n.farthest = ofAll
	}
	n.adoption = n.chooseAdoption()
}

// crosses reports whether the packets between a client and a server cross the link.
func (n *network) crosses(client netip.Addr, s service) bool {
	d := n.hops.between(client, s.Addr())
	if d == remote || n.isNamed(s) {
		return true
	}
	return d >= n.farthest && (!n.hasBroker || n.isBroker(s))
}

// carries reports whether a packet crosses the link.
func (n *network) carries(p packet) bool {
	// Between two peers of UDP, the port of the broker's protocol may be at the clients' end.
	atClient := service{netip.AddrPortFrom(p.client, p.clientPort), p.server.proto}
	return n.crosses(p.client, p.server) || (p.server.proto == ip.UDP && n.crosses(p.server.Addr(), atClient))
}

// clientOf returns the client's address in the start of a packet, which is borrowed for the call. The address is
// invalid if the IP header is incomplete.
func (n *network) clientOf(head []byte) netip.Addr {
	var h ip.Header
	if h.ParseShallow(head) != nil {
		return netip.Addr{}
	}
	sourcePort, destinationPort := h.Ports()
	source := service{netip.AddrPortFrom(h.Src(), sourcePort), h.Proto}
	destination := service{netip.AddrPortFrom(h.Dst(), destinationPort), h.Proto}

	isServer := func(s service) bool { return n.servers.all[s] != nil || n.isBroker(s) }
	isFromServer := sourcePort < destinationPort
	if isServer(source) != isServer(destination) {
		isFromServer = isServer(source)
	}
	if isFromServer {
		return h.Dst()
	}
	return h.Src()
}

// admit reports whether a packet crosses the link, and counts it if it is local.
func (n *network) admit(p packet) bool {
	if !n.carries(p) {
		n.leaveOut(p)
		return false
	}
	if !n.adoption.has(p.server) {
		n.other += uint64(p.size)
		if n.adoption.moves(p.server) {
			n.routed += uint64(p.size)
		}
	}
	switch n.hops.between(p.client, p.server.Addr()) {
	case unrouted:
		n.local.Unrouted += uint64(p.size)
	case sameSubnet:
		n.local.Subnet += uint64(p.size)
	}
	return true
}

// leaveOut counts a packet as local traffic.
func (n *network) leaveOut(p packet) {
	n.local.Bytes += uint64(p.size)
	if s := n.servers.all[p.server]; s != nil {
		s.leftOut += uint64(p.size)
		if s.leftOut > n.local.busiestBytes {
			n.local.Busiest = s.AddrPort
			n.local.busiestBytes = s.leftOut
		}
	}
}

// across returns the eligible servers across the link, from the busiest on.
func (n *network) across(isEligible func(service) bool) (all []*server) {
	for _, s := range n.servers.all {
		if isEligible(s.service) && n.crosses(s.client, s.service) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b *server) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), a.Compare(b.AddrPort), cmp.Compare(a.proto, b.proto))
	})
	return all
}

// busiestOther returns the busiest server across the link that is not excluded, or nil.
func (n *network) busiestOther(isExcluded func(service) bool) *server {
	others := n.across(func(s service) bool { return !isExcluded(s) })
	if len(others) == 0 {
		return nil
	}
	return others[0]
}

// describe returns what the capture shows about a TCP server.
func (n *network) describe(s *server) Broker {
	return Broker{
		Address:  s.AddrPort,
		Name:     s.name,
		UsesTLS:  s.usesTLS,
		FitsMQTT: n.servers.fitsMQTT(s),
		HasKeys:  s.hasKeys && !s.lacksKeys,
		IsLocal:  n.distanceOf(s) <= sameSubnet,
	}
}
