package forecast

import (
	"net/netip"
	"slices"

	"sheaf/internal/base/brokeraddr"
	"sheaf/parsers/ip"
	"sheaf/tools/replay"
)

// An adoption is the set of servers that a site would move into the tunnel. The zero value has none.
type adoption struct {
	// brokers has one entry for each HOST:PORT that the hub adopts. The first is the named one, or else the busiest.
	brokers []Broker
	// servers has each of their addresses.
	servers map[netip.AddrPort]Broker
	// isEnough is set if the site needs no route besides.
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
	hasRoom := true
	for _, s := range slices.Concat(n.across(n.isNamed), candidates) {
		if s.proto != ip.TCP || a.hasOtherCloud(s.name) {
			continue
		}
		if !a.add(n.describe(s)) {
			hasRoom = false
		}
	}
	a.isEnough = hasRoom && len(a.brokers) > 0 && n.isMostlyIn(&a)
	return a
}

// isMostlyIn reports whether an adoption has at least half of the traffic across the link that sheaf may shrink. The
// rest can be a protocol over UDP, or one that sheaf does not know.
func (n *network) isMostlyIn(a *adoption) bool {
	var adopted, rest uint64
	for _, s := range n.servers.all {
		switch {
		case a.has(s.service):
			adopted += s.bytes
		case !s.usesTLS && !slices.Contains(supportPorts, s.Port()) && n.crosses(s.client, s.service):
			rest += s.bytes
		}
	}
	return adopted >= rest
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

// takes reports whether a packet, which is borrowed for the call, is from or to an adopted server.
func (a *adoption) takes(packet []byte) bool {
	var h ip.Header
	if h.ParseShallow(packet) != nil {
		return false
	}
	sourcePort, destinationPort := h.Ports()
	return a.has(service{netip.AddrPortFrom(h.Src(), sourcePort), h.Proto}) ||
		a.has(service{netip.AddrPortFrom(h.Dst(), destinationPort), h.Proto})
}

// ports returns the ports of the adopted servers.
func (a *adoption) ports() (all []uint16) {
	for _, b := range a.brokers {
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
