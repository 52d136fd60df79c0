package doctor

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/netstack/tun"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/privilege"
)

// checkRunningInterface checks the running gateway's interface, addresses and routes. The gateway
// restores them within a second, unless another program keeps removing them.
func (d *doctor) checkRunningInterface(ctx context.Context) {
	if !d.isRunning() || d.runningInterface() == "" {
		return
	}
	fix := plain("check the gateway's log, configure systemd-networkd or NetworkManager to ignore the interface, or restart the gateway")
	before := d.failures + d.warnings
	link := d.net.Interface(d.runningInterface())
	if link == nil {
		d.fail(subjectInterface, plain("restart the gateway"), "%s no longer exists", d.runningInterface())
		return
	}
	if !link.IsUp {
		d.fail(subjectInterface, fix, "%s is down", d.runningInterface())
	}
	for _, a := range d.cfg.TUN.Address {
		isAssigned := func(l hostnet.Entry) bool {
			return l.Prefix == a.Prefix && l.Interface == d.runningInterface()
		}
		if !slices.ContainsFunc(d.net.Addresses, isAssigned) {
			d.fail(subjectAddress, fix, "%v is missing on interface %s", a.Prefix, d.runningInterface())
		}
	}
	d.checkForeignAddresses()
	d.checkSavedProfile(ctx)
	n := 0
	configured := d.configured()
	for _, p := range d.running.Peers {
		for _, prefix := range subnetsOf(&p) {
			expected := !p.Plain && !p.Withdrawn
			if expected {
				n++
			}
			if expected &&
				!d.net.HasRoute(prefix, func(r hostnet.Entry) bool { return r.Interface == d.runningInterface() }) {
				d.fail(subjectRoutes, fix, "%v (peer %s) has no route to interface %s",
					prefix, display.Escape(p.Name), d.runningInterface())
			}
			if !configured[prefix] { // checkRoutes covers the others.
				d.checkOverlap("peer "+display.Escape(p.Name), prefix)
			}
		}
	}
	if d.failures+d.warnings == before {
		d.ok(subjectRoutes, "%s has its addresses and routes to %s",
			d.runningInterface(), display.Count(uint64(n), "subnet"))
	}
}

// checkPolicy checks that no other program's policy rule overrides the routes to the peers.
func (d *doctor) checkPolicy() {
	prefixes := d.configured()
	if d.isRunning() {
		clear(prefixes)
		for _, p := range d.running.Peers {
			for _, prefix := range subnetsOf(&p) {
				if !p.Withdrawn {
					prefixes[prefix] = true
				}
			}
		}
	}
	found, untested, err := d.host.detours(d.runningInterface(),
		slices.SortedFunc(maps.Keys(prefixes), netip.Prefix.Compare))
	for _, detour := range found {
		commands := d.asRoot(strings.Split(detour.Fix, " && ")...)
		if detour.MayBeIntended() {
			d.caution(subjectIPRules,
				fixf("unless you intend that, run this, and also add it to the saved network configuration: %s", commands), "%v", detour)
			continue
		}
		d.fail(subjectIPRules, fixf("run this, and also add it to the saved network configuration: %s", commands), "%v", detour)
	}
	switch {
	case err != nil:
		d.caution(subjectIPRules, plain(`check that "ip rule" works for this user`), "%v", err)
	case untested:
		d.caution(subjectIPRules, plain("run doctor again while the gateway is running"),
			"other programs have policy rules, which cannot be tested for subnets that have no route")
	case len(found) == 0:
		d.ok(subjectIPRules, "no policy rule diverts packets from the tunnel")
	}
}

// configured returns the prefixes of the configured peers.
func (d *doctor) configured() map[netip.Prefix]bool {
	all := make(map[netip.Prefix]bool)
	for i := range d.cfg.Peers {
		for _, a := range d.cfg.Peers[i].Allowed {
			all[a.Prefix] = true
		}
	}
	return all
}

// checkFallback checks what happens to packets for the peers' subnets while the gateway is
// stopped.
func (d *doctor) checkFallback() {
	refused := func(r hostnet.Entry) bool { return r.IsFallback }
	have := 0
	all := 0
	for i := range d.cfg.Peers {
		for _, a := range d.cfg.Peers[i].Allowed {
			all++
			if d.net.HasRoute(a.Prefix, refused) {
				have++
			}
		}
	}
	deliberate, stale := d.routesWithoutPeer()
	if len(deliberate) > 0 {
		d.ok(subjectFallback, `packets to %s without a peer, such as %v, are refused on purpose; see "%s"`,
			display.Count(uint64(len(deliberate)), "subnet"), deliberate[0], advice.Here("sheaf route refused"))
	}
	subnets := display.Count(uint64(all), "subnet")
	switch {
	case len(stale) > 0:
		d.warn(subjectFallback, fixf(
			`unless another gateway on this host needs the route, run "sheaf down -c FILE" with the original key, or: %s`,
			d.asRoot(fmt.Sprintf("ip route del unreachable %v proto 115", stale[0]))),
			"a leftover unreachable route blocks %v, which belongs to no peer", stale[0])
	case d.cfg.TUN.Plain():
		d.checkFallbackRoutes()
	case d.cfg.TUN.Fallback == "route":
		d.ok(subjectFallback, "while the gateway is stopped, packets to the peers' %s follow the host's other routes",
			subnets)
	case have == all:
		d.ok(subjectFallback, "while the gateway is stopped, packets to the peers' %s are refused", subnets)
	case d.runningInterface() != "":
		d.warn(subjectFallback,
			plain("check the gateway's log for why it cannot restore the unreachable routes, or restart it"),
			"of the peers' %s, %d would be routed outside the tunnel if the gateway stopped", subnets, all-have)
	case d.isRunning() || d.host.capable(privilege.CapNetAdmin):
		d.ok(subjectFallback,
			"after the first sheaf up, packets to the peers' %s will be refused while the gateway is stopped", subnets)
	}
}

// routesWithoutPeer returns the unreachable routes that belong to no peer. They are deliberate if
// this gateway maintains them, and stale if no gateway does. Without the key, it cannot tell and returns none.
func (d *doctor) routesWithoutPeer() (deliberate, stale []netip.Prefix) {
	if d.key == nil {
		return nil, nil
	}
	needed := d.peerRoutes()
	own := int(engine.FallbackMetric(d.key.Fingerprint()))
	neighbours := sync.OnceValue(func() machine.Neighbours { return d.host.Neighbours(d.path, d.cfg.Key) })
	for _, r := range d.net.Routes {
		switch {
		case !r.IsFallback || needed[r.Prefix]:
		case config.Refuses(d.cfg.TUN) && r.Metric == own:
			deliberate = append(deliberate, r.Prefix)
		case !neighbours().MayOwn(r):
			stale = append(stale, r.Prefix)
		}
	}
	return deliberate, stale
}

// fallbackRoutes yields each peer subnet with the route that it uses while the peer is down, or a
// zero route. It yields nothing unless fallback is "plain", and skips the tunnel's own subnet.
func (d *doctor) fallbackRoutes() iter.Seq2[netip.Prefix, hostnet.Entry] {
	return func(yield func(netip.Prefix, hostnet.Entry) bool) {
		for i := range d.cfg.Peers {
			for _, a := range d.cfg.Peers[i].Allowed {
				if d.cfg.TUN.Plain() && !cidr.AnyCovers(config.List(d.cfg.TUN.Address), a.Prefix) &&
					!yield(a.Prefix, d.fallbackRoute(a.Prefix)) {
					return
				}
			}
		}
	}
}

// fallbackRoute returns the best route for p other than the gateway's own, or a zero route.
func (d *doctor) fallbackRoute(p netip.Prefix) (best hostnet.Entry) {
	for _, r := range d.net.Routes {
		own := r.IsFallback || (r.Interface != "" && r.Interface == d.runningInterface())
		if !own && cidr.Covers(r.Prefix, p) && cmp.Or(r.Prefix.Bits()-best.Prefix.Bits(), best.Metric-r.Metric) > 0 {
			best = r
		}
	}
	return best
}

// checkFallbackRoutes checks that each peer subnet has a route to fall back to.
func (d *doctor) checkFallbackRoutes() {
	for p, r := range d.fallbackRoutes() {
		if r.IsOnward {
			d.ok(subjectFallback, "while its peer is down, %v is sent unencrypted over route %v on %s",
				p, r.Prefix, cmp.Or(r.Interface, "several interfaces"))
		} else {
			d.warn(subjectFallback, fixf("remove the fallback setting, or run: %s",
				d.asRoot(fmt.Sprintf("ip route append %v via WAN_ROUTER", p))),
				`fallback = "plain", but no other route leads to %v`, p)
		}
	}
}

// peerRoutes returns the kernel prefixes of the configured peers and of the running gateway's.
func (d *doctor) peerRoutes() map[netip.Prefix]bool {
	all := d.configured()
	if d.running != nil {
		for i := range d.running.Peers {
			for _, p := range subnetsOf(&d.running.Peers[i]) {
				all[p] = true
			}
		}
	}
	for _, part := range tun.KernelPrefixes(slices.Collect(maps.Keys(all))...) {
		all[part] = true
	}
	return all
}

// subnetsOf returns the subnets of a running peer.
func subnetsOf(p *status.Peer) (all []netip.Prefix) {
	for _, text := range p.Allowed {
		if prefix, err := netip.ParsePrefix(text); err == nil { // The running gateway may have another version.
			all = append(all, prefix)
		}
	}
	return all
}
