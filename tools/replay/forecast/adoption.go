package forecast

import (
	"net/netip"
	"slices"

	"sheaf/internal/base/brokeraddr"
	"sheaf/parsers/ip"
	"sheaf/tools/replay"
)

// maxRoutes bounds the addresses that are routed one by one. More of them need a subnet, which only the user knows.
const maxRoutes = 16

// firstDynamicPort begins the ports that Linux hands out. Such a port may differ for the next connection, as in FTP.
const firstDynamicPort = 32768

// An adoption is the set of servers that a site would move into the tunnel. The zero value has none.
type adoption struct {
	// brokers has one entry for each HOST:PORT that the hub adopts. The first is the named one, or else the busiest.
	brokers []Broker
	// others has the adopted servers that are no brokers.
	others []Broker
	// servers has each address of both.
	servers map[netip.AddrPort]Broker
	// routes has the addresses that need a route besides, from the busiest on.
	routes []netip.Addr
	// isEnough is set if the servers and the routes are all that the site needs. Otherwise all its traffic uses the tunnel.
	isEnough bool
	usesTLS  bool
}

// chooseAdoption adopts every TCP broker across the link, as far as a hub has room for them.
func (n *network) chooseAdoption() adoption {
	candidates := n.across(n.isBroker)
	if !n.hasBroker { // The user's session keys say which server is of interest.
		candidates = n.across(func(s service) bool { return n.servers.all[s].hasKeys })
		candidates = candidates[:min(len(candidates), 1)]
	}

	a := adoption{servers: make(map[netip.AddrPort]Broker)}
	var surplus []*server
	for _, s := range slices.Concat(n.across(n.isNamed), candidates) {
		if s.proto != ip.TCP || a.hasOtherCloud(s.name) {
			continue
		}
		if !a.add(n.describe(s)) {
			surplus = append(surplus, s)
		}
	}

	// The rest that sheaf may shrink can be a protocol over UDP, or one that sheaf does not know.
	rest := n.across(func(s service) bool {
		isSupport := slices.Contains(supportPorts, s.Port()) && !n.isBroker(s)
		return !a.has(s) && !n.servers.all[s].usesTLS && !isSupport
	})
	a.isEnough = len(surplus) == 0 && len(a.brokers) > 0 && bytesOf(n.across(a.has)) >= bytesOf(rest)
	if !a.isEnough {
		further := slices.Concat(surplus, rest)
		hosts := n.routesTo(further)
		a.isEnough = len(hosts) > 0
		for _, host := range hosts {
			n.addHost(&a, slices.DeleteFunc(slices.Clone(further), func(s *server) bool { return s.Addr() != host }))
		}
	}
	return a
}

// addHost moves the servers of one host into the tunnel. It prefers their adoption, because a route takes all of the
// host's ports, and makes them unreachable while the gateway is stopped.
func (n *network) addHost(a *adoption, servers []*server) {
	needsRoute := func(s *server) bool { return s.proto != ip.TCP || s.Port() >= firstDynamicPort }
	hasRoom := len(a.brokers)+len(a.others)+len(servers) <= brokeraddr.MaxAdopted
	if !hasRoom || slices.ContainsFunc(servers, needsRoute) {
		a.routes = append(a.routes, servers[0].Addr())
		return
	}

	for _, s := range servers {
		other := n.describe(s)
		a.others = append(a.others, other)
		a.servers[other.Address] = other
	}
}

func bytesOf(servers []*server) (sum uint64) {
	for _, s := range servers {
		sum += s.bytes
	}
	return sum
}

// routesTo returns the addresses of the servers. It returns nil if they are too many, or if a route cannot lead to one.
func (n *network) routesTo(servers []*server) (routes []netip.Addr) {
	for _, s := range servers {
		if slices.Contains(routes, s.Addr()) {
			continue
		}
		if len(routes) == maxRoutes || n.distanceOf(s) <= sameSubnet || !brokeraddr.IsRemote(s.Addr()) {
			return nil
		}
		routes = append(routes, s.Addr())
	}
	return routes
}

// hasOtherCloud reports whether a name and that of another broker both belong to cloud providers. The hub relays only one
// of them, because their clients would need the same port.
func (a *adoption) hasOtherCloud(name string) bool {
	isOtherCloud := func(b Broker) bool { return b.Name != name && brokeraddr.Provider(b.Name) != "" }
	return brokeraddr.Provider(name) != "" && slices.ContainsFunc(a.brokers, isOtherCloud)
}

// add adopts a broker, and reports whether there was room for it.
func (a *adoption) add(b Broker) bool {
	name := b.Server()
	if !slices.ContainsFunc(a.brokers, func(other Broker) bool { return other.Server() == name }) {
		if len(a.brokers) == brokeraddr.MaxAdopted {
			return false
		}
		a.brokers = append(a.brokers, b)
	}

	a.servers[b.Address] = b
	a.usesTLS = a.usesTLS || b.UsesTLS
	return true
}

func (a *adoption) has(s service) bool {
	_, ok := a.servers[s.AddrPort]
	return ok && s.proto == ip.TCP
}

// hasBroker reports whether a server is adopted as a broker.
func (a *adoption) hasBroker(s service) bool {
	return a.has(s) && !slices.ContainsFunc(a.others, func(other Broker) bool { return other.Address == s.AddrPort })
}

// moves reports whether a server is adopted or routed.
func (a *adoption) moves(s service) bool { return a.has(s) || slices.Contains(a.routes, s.Addr()) }

// takes reports whether a packet, which is borrowed for the call, is from or to an adopted or routed server.
func (a *adoption) takes(packet []byte) bool {
	var h ip.Header
	if h.ParseShallow(packet) != nil {
		return false
	}
	sourcePort, destinationPort := h.Ports()
	return a.moves(service{netip.AddrPortFrom(h.Src(), sourcePort), h.Proto}) ||
		a.moves(service{netip.AddrPortFrom(h.Dst(), destinationPort), h.Proto})
}

// ports returns the ports of the adopted servers.
func (a *adoption) ports() (all []uint16) {
	for _, b := range slices.Concat(a.brokers, a.others) {
		all = append(all, b.Address.Port())
	}
	return all
}

// applyTo returns settings of split mode that follow the adoption, also if it changes later.
func (a *adoption) applyTo(split replay.SplitConfig) *replay.SplitConfig {
	split.IsAdopted = func(server netip.AddrPort) bool { return a.has(service{server, ip.TCP}) }
	split.HidesProtocol = func(server netip.AddrPort) bool { return !a.servers[server].FitsMQTT }
	split.ExpectsTLS = func() bool { return a.usesTLS }
	return &split
}
