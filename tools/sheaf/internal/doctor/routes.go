package doctor

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/privilege"
)

// has tells whether the host has a route for a prefix that is as like says.
func (n *network) has(p netip.Prefix, like func(netEntry) bool) bool {
	return slices.ContainsFunc(n.routes, func(r netEntry) bool { return r.prefix == p && like(r) })
}

// checkRunningInterface looks whether the device of the gateway that is running, its addresses
// and routes are what they should be. What others took from it the gateway puts back
// within a second, unless that happens again and again.
func (d *doctor) checkRunningInterface() {
	if d.runningInterface() == "" {
		return
	}
	const mend = "see in its log why the gateway does not put it back, and what removes it: systemd-networkd and NetworkManager can be told to leave the device alone; or restart the gateway"
	before := d.failures + d.warnings
	link := d.net.interfaceByName(d.runningInterface())
	if link == nil {
		d.fail("device", "restart the gateway", "%s of the gateway that is running is gone", d.runningInterface())
		return
	}
	if !link.up {
		d.fail("device", mend, "%s is down", d.runningInterface())
	}
	for _, a := range d.cfg.TUN.Address {
		if !slices.ContainsFunc(d.net.addresses, func(l netEntry) bool { return l.prefix == a.Prefix && l.iface == d.runningInterface() }) {
			d.fail("address", mend, "%v is missing on device %s", a.Prefix, d.runningInterface())
		}
	}
	n := 0
	for _, p := range d.running.Peers {
		for _, text := range p.Allowed {
			prefix, err := netip.ParsePrefix(text)
			if err != nil {
				continue // not of a gateway of this version
			}
			if !p.Plain {
				n++
			}
			if !p.Plain && !d.net.has(prefix, func(r netEntry) bool { return r.iface == d.runningInterface() }) {
				d.fail("routes", mend, "%v, behind %s, has no route to device %s", prefix, display.Escape(p.Name), d.runningInterface())
			}
			if err := d.overlap(prefix); err != nil && !d.configured(prefix) { // checkRoutes has the others
				d.fail("routes", "see \"ip route\" for it", "behind %s: %v", display.Escape(p.Name), err)
			}
		}
	}
	if d.failures+d.warnings == before {
		d.ok("routes", "%s has its addresses, and the routes to %s", d.runningInterface(), display.Count(uint64(n), "subnet"))
	}
}

// configured tells whether a prefix is in the configuration.
func (d *doctor) configured(p netip.Prefix) bool {
	for i := range d.cfg.Peers {
		for _, a := range d.cfg.Peers[i].Allowed {
			if a.Prefix == p {
				return true
			}
		}
	}
	return false
}

// checkFallback looks what becomes of packets to what lies behind peers while no
// gateway runs.
func (d *doctor) checkFallback() {
	refused := func(r netEntry) bool { return r.ours }
	have, all := 0, 0
	for i := range d.cfg.Peers {
		for _, a := range d.cfg.Peers[i].Allowed {
			all++
			if d.net.has(a.Prefix, refused) {
				have++
			}
		}
	}
	var stale []netip.Prefix
	for _, r := range d.net.routes {
		if r.ours && !d.configured(r.prefix) && !d.routedToPeer(r.prefix) {
			stale = append(stale, r.prefix)
		}
	}
	subnets := display.Count(uint64(all), "subnet")
	switch {
	case len(stale) > 0:
		d.warn("fallback", "if no other gateway on this host has it: sheaf up or sheaf down, with the key that it was made with; or: "+fmt.Sprintf("ip route del unreachable %v proto 115", stale[0]),
			"packets to %v are refused for a gateway, and it is behind no peer", stale[0])
	case d.cfg.TUN.Plain():
		d.checkFallbackRoutes()
	case d.cfg.TUN.Fallback == "route":
		d.ok("fallback", "while no gateway runs, packets to the %s behind peers go where other routes lead", subnets)
	case have == all:
		d.ok("fallback", "while no gateway runs, packets to the %s behind peers are refused", subnets)
	case d.runningInterface() != "":
		d.warn("fallback", "see in the gateway's log why it does not put them back; or restart it",
			"of the %s behind peers %d would go where other routes lead while no gateway runs", subnets, all-have)
	case d.isRunning() || d.host.capable(privilege.CapNetAdmin):
		d.ok("fallback", "packets to the %s behind peers will be refused while no gateway runs, from the first sheaf up on", subnets)
	}
}

// fallbackRoutes yields, where fallback is "plain", each subnet behind a peer with the route that
// carries it while the peer is down, or zero. Addresses inside the tunnel are left out.
func (d *doctor) fallbackRoutes() iter.Seq2[netip.Prefix, netEntry] {
	return func(yield func(netip.Prefix, netEntry) bool) {
		for i := range d.cfg.Peers {
			for _, a := range d.cfg.Peers[i].Allowed {
				inside := func(t engine.Prefix) bool { return covers(t.Prefix, a.Prefix) }
				if d.cfg.TUN.Plain() && !slices.ContainsFunc(d.cfg.TUN.Address, inside) && !yield(a.Prefix, d.fallbackRoute(a.Prefix)) {
					return
				}
			}
		}
	}
}

// fallbackRoute returns the route that counts for p without the gateway's own, or zero.
func (d *doctor) fallbackRoute(p netip.Prefix) (best netEntry) {
	for _, r := range d.net.routes {
		own := r.ours || r.iface != "" && r.iface == d.runningInterface()
		if !own && covers(r.prefix, p) && cmp.Or(r.prefix.Bits()-best.prefix.Bits(), best.metric-r.metric) > 0 {
			best = r
		}
	}
	return best
}

// covers tells whether all of inner is in outer.
func covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// checkFallbackRoutes looks whether there is something to fall back on.
func (d *doctor) checkFallbackRoutes() {
	for p, r := range d.fallbackRoutes() {
		if r.onward {
			d.ok("fallback", "while its peer is down, %v goes in the clear by the route %v of %s", p, r.prefix, cmp.Or(r.iface, "several devices"))
		} else {
			d.warn("fallback", fmt.Sprintf("ip route append %v via the router on the WAN, or leave fallback away", p), `fallback = "plain", but no other route leads to %v`, p)
		}
	}
}

// routedToPeer tells whether a prefix is behind a peer of the gateway that is running.
func (d *doctor) routedToPeer(p netip.Prefix) bool {
	if d.running == nil {
		return false
	}
	for _, peer := range d.running.Peers {
		if slices.Contains(peer.Allowed, p.String()) {
			return true
		}
	}
	return false
}
