package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tunnel"
)

// checkSymptoms reports the signs of misconfiguration that the running gateway has seen.
func (d *doctor) checkSymptoms() {
	if !d.isRunning() {
		return
	}
	d.checkRejectedConnections()
	var answered uint64
	before := d.warnings
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		answered += p.Symptoms.Answered
		d.checkRefused(p)
		if p.Up { // A peer that is down already explains missing replies.
			d.checkReturnPath(p)
		}
	}
	switch {
	case d.warnings > before || d.cfg.TUN == nil:
	case answered == 0:
		d.skip("return path", "not tested yet: connect or ping through the tunnel, then run doctor again")
	default:
		d.ok("return path", "hosts answer through the tunnel")
	}
}

// checkRejectedConnections reports connection attempts by unauthenticated clients.
func (d *doctor) checkRejectedConnections() {
	c := d.running.RefusedCall
	listed := slices.ContainsFunc(d.cfg.Peers, func(p engine.Peer) bool {
		prints, _ := p.Fingerprint.Parse() // The configuration has been validated.
		return slices.ContainsFunc(prints, func(f tunnel.Fingerprint) bool { return f.String() == c.Fingerprint })
	})
	taken := slices.ContainsFunc(d.running.Peers, func(p engine.PeerStatus) bool { return p.Fingerprint == c.Fingerprint })
	switch calls := display.Count(d.running.Strangers, "connection attempt"); {
	case c.Fingerprint != "" && !taken:
		fix := `if "sheaf keygen" prints this fingerprint on one of your gateways, add it to that [[peer]] table and reload`
		if listed {
			fix = "the configuration already lists this key; reload it: systemctl reload sheaf, or send SIGHUP"
		}
		d.warn("connections", fix, "%s refused; %s used the unknown key %s", calls, c.From, c.Fingerprint)
	case d.running.Strangers > 0:
		d.ok("connections", "%s refused since start-up; see the log for details", calls)
	}
}

// checkRefused reports the last packet in each direction that was not permitted.
func (d *doctor) checkRefused(p *engine.PeerStatus) {
	if to := p.Symptoms.Rejected; to.IsValid() {
		d.warn("packets", reachFix(p.Name, to), "%s rejected a packet to %s, which is outside its reach list for this gateway", p.Name, reachEntry(to))
	}
	switch r := p.Symptoms.Refused; {
	case r.Key == "reach":
		d.warn("packets", fmt.Sprintf("to permit this, add %v to reach in its [[peer]] table and reload", r.To), "%s sent to %v, which is outside its reach list", p.Name, r.To)
	case r.From.IsValid():
		d.warn("packets", fmt.Sprintf("if the address belongs to that peer, add the subnet of %v to allowed in its [[peer]] table and reload", r.From), "%s sent from %v, which is outside its allowed list", p.Name, r.From)
	}
}

// reachEntry returns the narrowest entry of reach that permits a destination.
func reachEntry(to netip.AddrPort) string {
	if to.Port() == 0 {
		return to.Addr().String()
	}
	return to.String()
}

func reachFix(peer string, to netip.AddrPort) string {
	return fmt.Sprintf(`on %s, add %q to reach in the [[peer]] table of this gateway and reload; the default is ["local"]`, peer, reachEntry(to))
}

// checkReturnPath reports hosts whose replies do not return through the tunnel.
func (d *doctor) checkReturnPath(p *engine.PeerStatus) {
	for _, h := range p.Symptoms.SilentThere {
		d.warn("return path", fmt.Sprintf("run sheaf doctor on that peer: the host needs a route to %v via the peer's gateway", h.From),
			"%v (peer %s) has not answered %d SYNs or pings, the last from %v", h.Host, p.Name, h.Tries, h.From)
	}
	if d.net == nil { // In userspace mode the gateway itself replies.
		return
	}
	for _, h := range p.Symptoms.SilentHere {
		if d.isOwnAddress(h.Host) { // Its replies need no route but the gateway's own.
			d.warn("return path", "check the input rules of this host's firewall, and that the server accepts connections",
				"this host has not answered %d SYNs or pings from peer %s to %v", h.Tries, p.Name, h.Host)
			continue
		}
		subnet := netip.PrefixFrom(h.From, h.From.BitLen())
		for _, text := range p.Allowed {
			if a, err := netip.ParsePrefix(text); err == nil && a.Contains(h.From) {
				subnet = a
			}
		}
		fix := fmt.Sprintf("add a route to %v on this host, and on that host a route to %v via this one", h.Host, subnet)
		if via := d.localAddressToward(h.Host); via.IsValid() {
			fix = fmt.Sprintf("on that host or its router: ip route add %v via %v; if the route exists, check that the host is up and not firewalled", subnet, via)
		}
		d.warn("return path", fix, "%v has not answered %d SYNs or pings from peer %s, or its replies bypass this gateway", h.Host, h.Tries, p.Name)
	}
}

func (d *doctor) isOwnAddress(a netip.Addr) bool {
	for _, own := range d.net.addresses {
		if own.prefix.Addr() == a {
			return true
		}
	}
	return false
}

// localAddressToward returns the local address on the interface that leads to host, or zero.
func (d *doctor) localAddressToward(host netip.Addr) (own netip.Addr) {
	device := d.fallbackRoute(netip.PrefixFrom(host, host.BitLen())).iface
	for _, l := range d.net.addresses {
		a := l.prefix.Addr()
		if l.iface == device && a.Is4() == host.Is4() && a.IsGlobalUnicast() && (!own.IsValid() || l.prefix.Contains(host)) {
			own = a
		}
	}
	return own
}
