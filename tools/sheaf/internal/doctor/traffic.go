package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tunnel"
)

// checkSymptoms tells what the running gateway has seen of calls and packets.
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
		if p.Up { // or that is why
			d.checkReturnPath(p)
		}
	}
	switch {
	case d.warnings > before || d.cfg.TUN == nil:
	case answered == 0:
		d.ok("way back", "not tried yet: connect or ping through the tunnel, and ask again")
	default:
		d.ok("way back", "hosts answer through the tunnel")
	}
}

// checkRejectedConnections tells of calls that were refused.
func (d *doctor) checkRejectedConnections() {
	c := d.running.RefusedCall
	listed := slices.ContainsFunc(d.cfg.Peers, func(p engine.Peer) bool {
		prints, _ := p.Fingerprint.Parse() // the configuration was checked
		return slices.ContainsFunc(prints, func(f tunnel.Fingerprint) bool { return f.String() == c.Fingerprint })
	})
	taken := slices.ContainsFunc(d.running.Peers, func(p engine.PeerStatus) bool { return p.Fingerprint == c.Fingerprint })
	switch calls := display.Count(d.running.Strangers, "call"); {
	case c.Fingerprint != "" && !taken:
		mend := `if "sheaf keygen" prints the same at a gateway of yours, write it as fingerprint of its [[peer]] here, and reload`
		if listed {
			mend = "the configuration has it; have the gateway read that: systemctl reload sheaf, or SIGHUP"
		}
		d.warn("calls", mend, "%s refused; %s called with the unknown key %s", calls, c.From, c.Fingerprint)
	case d.running.Strangers > 0:
		d.ok("calls", "%s refused since the start; the log says whose, and why", calls)
	}
}

// checkRefused tells of a packet that a peer may not send.
func (d *doctor) checkRefused(p *engine.PeerStatus) {
	switch r := p.Symptoms.Refused; {
	case r.Key == "reach":
		d.warn("packets", fmt.Sprintf("if it may, add %v to reach of its [[peer]], and reload", r.To), "%s sent to %v, which is outside its reach", p.Name, r.To)
	case r.From.IsValid():
		d.warn("packets", fmt.Sprintf("if it lies behind that peer, add the subnet of %v to allowed of its [[peer]], and reload", r.From), "%s sent from %v, which is outside its allowed", p.Name, r.From)
	}
}

// checkReturnPath tells of hosts whose answers do not come to the tunnel.
func (d *doctor) checkReturnPath(p *engine.PeerStatus) {
	for _, h := range p.Symptoms.SilentThere {
		d.warn("way back", fmt.Sprintf("run sheaf doctor at that peer: the host needs a route to %v by the gateway there", h.From),
			"%v, behind %s, has not answered %d SYNs or pings, the last from %v", h.Host, p.Name, h.Tries, h.From)
	}
	if d.net == nil { // without a device the gateway answers by itself
		return
	}
	for _, h := range p.Symptoms.SilentHere {
		subnet := netip.PrefixFrom(h.From, h.From.BitLen())
		for _, text := range p.Allowed {
			if a, err := netip.ParsePrefix(text); err == nil && a.Contains(h.From) {
				subnet = a
			}
		}
		mend := fmt.Sprintf("give this host a route to %v, and that one a route to %v by this one", h.Host, subnet)
		if via := d.localAddressToward(h.Host); via.IsValid() {
			mend = fmt.Sprintf("on that host, or its router: ip route add %v via %v; if it has that, see that it is up and no firewall drops", subnet, via)
		}
		d.warn("way back", mend, "%v has not answered %d SYNs or pings from behind %s, or its answers go past this gateway", h.Host, h.Tries, p.Name)
	}
}

// localAddressToward returns this host's address on the device that leads to another host, or zero.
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
