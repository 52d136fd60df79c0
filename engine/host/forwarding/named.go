package forwarding

import (
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/setkeys"
	"sheaf/internal/base/cidr"
)

// Named has what a configuration says about the other hosts on this side that use the tunnel.
type Named struct {
	// LANs lists the networks between which and the tunnel the host must forward.
	LANs []netip.Prefix
	// Servers lists the single services that peers may reach, unless the gateway itself accepts their connections.
	Servers []netip.AddrPort
	// IsIncomplete is set if some peers may reach any network on this side. Unrestricted has their prefixes.
	IsIncomplete bool
	Unrestricted []config.Prefix
}

// NamedBy collects the LANs from the peers' reach, and from a site's note, which may be nil. isOwn reports whether a
// prefix is just an address of this host.
func NamedBy(cfg *config.Config, peers []config.Peer, note *configedit.JoinNote, isOwn func(netip.Prefix) bool) (n Named) {
	if cfg.Enrol != nil { // This peer stands for the sites that have yet to join.
		peers = append(slices.Clip(peers), config.Peer{Reach: cfg.Enrol.Reach})
	}
	servers := map[netip.AddrPort]bool{}
	isSeen := map[netip.Prefix]bool{}

	for i := range peers {
		p := &peers[i]
		reach, _ := config.ParseReach(setkeys.AccessOf(cfg, p.Site).Reach(p.Reach)) // The configuration is valid.
		destinations := reach.Prefixes
		for _, s := range reach.Services {
			if !Terminates(cfg, s) {
				destinations = append(destinations, netip.PrefixFrom(s.Addr(), s.Addr().BitLen()))
				servers[s] = true
			}
		}
		if note != nil { // The LANs' devices get their replies whatever reach says.
			destinations = append(destinations, note.LANs...)
		} else if reach.Local {
			n.Unrestricted = append(n.Unrestricted, p.Allowed...)
			n.IsIncomplete = true
		}

		for _, lan := range destinations {
			if !isSeen[lan] && !isOwn(lan) && !isInGateway(cfg, lan) {
				n.LANs = append(n.LANs, lan)
			}
			isSeen[lan] = true
		}
	}
	n.Servers = slices.SortedFunc(maps.Keys(servers), netip.AddrPort.Compare)
	return n
}

// isInGateway reports whether a prefix lies in the tunnel's own subnet or in a network of [vm].
func isInGateway(cfg *config.Config, p netip.Prefix) bool {
	inTunnel := cfg.TUN != nil && cidr.AnyCovers(config.List(cfg.TUN.Address), p)
	return inTunnel || (cfg.VM != nil && config.CheckOutsideGuests(cfg.VM, p) != nil)
}

// Terminates reports whether the gateway itself accepts the connections to a server.
func Terminates(cfg *config.Config, server netip.AddrPort) bool {
	var servers []string
	for _, t := range cfg.TLS {
		if t.Certificate != "" {
			servers = append(servers, t.Servers...)
		}
	}
	for _, u := range cfg.Upstreams {
		servers = append(servers, u.Servers...)
	}
	return slices.ContainsFunc(servers, func(text string) bool {
		s, _ := netip.ParseAddrPort(text)
		return s == server
	})
}
