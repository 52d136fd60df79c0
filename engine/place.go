package engine

import (
	"net/netip"
	"slices"

	"github.com/gaissmai/bart"

	"sheaf/engine/internal/config"
	"sheaf/netstack"
)

// A place is where an address lies, seen from this gateway. The longest prefix decides,
// among those of all peers and those of this end.
type place uint8

const (
	beyond  place = iota // none of the others: the Internet, link-local addresses, multicast
	local                // behind this gateway
	gateway              // the gateway's host itself
	remote               // behind a peer
	numPlaces
)

// private are the ranges that are local unless a prefix says otherwise, since no default
// route takes them out of an organisation (RFC 1918, RFC 6598, RFC 4193).
var private = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("fc00::/7"),
}

// A holder is who has an address, and by a prefix of what length.
type holder struct {
	place place
	bits  int
	peer  *peer // where it is remote
}

// holder returns who has an address. Of two prefixes of one length the peer's wins,
// unless the other is an address of the host's.
func (r *router) holder(a netip.Addr) holder {
	near, isNear := r.near.Load().Lookup(a)
	far, isFar := r.table.Load().Lookup(a)
	switch {
	case isFar && (!isNear || near.place != gateway && far.bits >= near.bits):
		return far
	case isNear:
		return near
	case !r.forwards || contains(private, a):
		return holder{place: local}
	}
	return holder{place: beyond}
}

// contains tells whether one of the prefixes has an address.
func contains(list []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(a) })
}

// survey tells the router what is at this end: what the configuration says, and of the
// host what packets can come to. With a device that is all of it. With [terminate] it is
// the host's addresses inside its prefixes, since the gateway would connect to them.
func (g *Gateway) survey(host netstack.HostNetworks) {
	near := &bart.Table[holder]{}
	put := func(at place, list ...netip.Prefix) {
		for _, p := range list {
			near.Insert(p, holder{place: at, bits: p.Bits()})
		}
	}
	named := config.LocalPrefixes(g.cfg)
	var stoodFor []netip.Prefix
	if t := g.cfg.Terminate; t != nil {
		stoodFor = config.List(t.Prefixes)
		put(local, stoodFor...)
	}
	for _, p := range host.Routed {
		// A cloud's metadata service is at a link-local address, and hosts have routes to it.
		if g.router.forwards && p.Addr().IsGlobalUnicast() {
			put(local, p)
		}
	}
	for _, p := range host.Own {
		if g.router.forwards || slices.ContainsFunc(stoodFor, p.Overlaps) {
			put(gateway, p)
		}
	}
	put(local, named...)
	g.router.near.Store(near)
}

// openHost surveys this end for the first time, and asks the host where that takes it.
func (g *Gateway) openHost() (err error) {
	var networks netstack.HostNetworks
	g.router.forwards = g.device != nil
	if g.surveysHost() {
		if g.host, err = netstack.OpenHost(g.device); err != nil {
			return err
		}
		g.closers = append(g.closers, g.host.Close)
		if networks, err = g.host.Networks(); err != nil {
			return err
		}
	} else if g.network == nil {
		// Only for the tunnel, whose keepalive has to do where netlink is forbidden.
		if g.host, err = netstack.OpenHost(nil); err == nil {
			g.closers = append(g.closers, g.host.Close)
		}
	}
	g.survey(networks)
	return nil
}

// surveysHost reports whether packets can come to addresses that only the host knows of.
func (g *Gateway) surveysHost() bool {
	t, wide := g.cfg.Terminate, func(p Prefix) bool { return !p.IsSingleIP() }
	return g.device != nil || t != nil && slices.ContainsFunc(t.Prefixes, wide)
}

// hostChanged follows a change of the host's addresses or routes.
func (g *Gateway) hostChanged(networks netstack.HostNetworks) {
	if g.surveysHost() {
		g.survey(networks)
	}
	g.tunnel.NetworkChanged()
}
