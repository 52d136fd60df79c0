package engine

import "sheaf/engine/status"

// SetFirewallFault records why the check of [Gateway.SetForwardCheck] cannot read the host's firewall, or nil if it
// can. The site passes the reason on to its hubs, and goes on adopting servers for as long as their devices come
// through. SetFirewallFault never blocks, so the check itself may call it.
func (g *Gateway) SetFirewallFault(err error) {
	var fault string
	if err != nil {
		fault = err.Error()
	}
	before := g.firewallFault.Swap(&fault)
	if before == nil && fault == "" || before != nil && *before == fault {
		return
	}
	if err != nil {
		g.log.Warn("cannot read the firewall, which may block the devices of adopted servers", "err", err, "fix", "sudo sheaf doctor")
	}
	if g.site != nil {
		g.site.Wake()
	}
}

func (g *Gateway) isFirewallUnread() bool {
	fault := g.firewallFault.Load()
	return fault != nil && *fault != ""
}

// Paths implements [settings.Gateway].
func (g siteGateway) Paths(cfg *Config) (p status.Paths) {
	p.Direct, p.DirectWhy = g.steering.site().Direct()
	if fault := g.firewallFault.Load(); fault != nil && len(cfg.Adopted) > 0 {
		p.FirewallFault = *fault
	}
	return p
}

// Reconnect implements [settings.Gateway].
func (g siteGateway) Reconnect() { g.steering.site().Reconnect() }
