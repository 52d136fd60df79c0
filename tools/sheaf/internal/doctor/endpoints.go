package doctor

import (
	"cmp"
	"net/netip"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/health"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/machine"
)

var fixDNS = "check that the servers in " + machine.ResolverList() + " respond, and those that the devices use"

// checkEndpointName warns if the name of a peer that is up or on standby resolves into the tunnel, or not at all.
// Doctor's own look-up is fresher than the gateway's, but the gateway may have another resolver.
func (d *doctor) checkEndpointName(p *engine.Peer, s *status.Peer, found lookup) {
	name := health.EndpointName(p.Endpoint)
	if name == "" || found == nil {
		return
	}
	answers, err := found()
	switch problem := cmp.Or(d.runningTunnel().Problem(name, answers), s.EndpointFault); {
	case problem != "":
		d.caution(subjectPeer, plain(health.EndpointNameFix), "%s: %s", p.Name, problem)
	case err != nil:
		d.warn(subjectDNS, plain(fixDNS),
			"this host cannot look up the name of %s, and devices that share its resolver may not find their server: %v",
			p.Name, err)
	case len(d.running.Steering) > 0: // The devices of an adopted server depend on the DNS.
		d.ok(subjectDNS, "this host can look up the name of %s; the devices' own look-ups are not checked", p.Name)
	}
}

// runningTunnel describes the addresses of the running gateway.
func (d *doctor) runningTunnel() health.TunnelAddresses {
	t := health.TunnelAddresses{Own: config.List(d.cfg.Address)}
	if d.cfg.TUN != nil {
		t.Own = config.List(d.cfg.TUN.Address)
	}
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		if remote, err := netip.ParseAddrPort(p.Remote); err == nil && p.Endpoint != "" {
			t.Remotes = append(t.Remotes, remote.Addr().Unmap().WithZone(""))
		}
	}
	t.Route = func(a netip.Addr) (longest netip.Prefix) {
		for i := range d.running.Peers {
			for _, p := range subnetsOf(&d.running.Peers[i]) {
				if p.Contains(a) && p.Bits() > longest.Bits() {
					longest = p
				}
			}
		}
		return longest
	}
	return t
}
