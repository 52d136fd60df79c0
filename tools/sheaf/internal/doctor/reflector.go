package doctor

import (
	"context"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/firewall"
)

// checkReflector checks the port on which the slim build ends its clients' connections. It does so while split mode is
// off too, because the hub may turn that on or adopt a server at any time.
func (d *doctor) checkReflector(ctx context.Context) {
	const port = config.ReflectorPort
	rules := d.host.firewall().Read(ctx)
	tunnel := d.tunnelInterface()
	v := firewall.Verdict{Outcome: firewall.Passed}
	for _, own := range d.cfg.TUN.Address {
		p := firewall.Reflected(tunnel, port, own.Addr().Is6())
		p.To = []netip.Prefix{hostPrefix(own.Addr())}
		v = v.Worse(rules.Judge(p))
	}
	isRedirected := slices.ContainsFunc(rules.Redirects(), func(r firewall.Redirect) bool {
		return int(r.Port) == d.redirectPort()
	})
	hasAdopted := d.isRunning() && len(d.running.Steering) > 0
	switch {
	case v.Outcome == firewall.Passed:
		d.reportUnblocked(rules, firewall.Input, "port %d is open to %s, as the slim build needs for split mode",
			port, tunnel)
	case v.Outcome > firewall.ProbablyDropped:
		d.skip(subjectFirewall, "not checked: doctor cannot tell whether %v accepts TCP port %d from %s",
			v.Chain, port, tunnel)
	case isRedirected && !hasAdopted:
		d.skip(subjectFirewall, "%v drops TCP port %d from %s, so only the redirected clients use split mode",
			v.Chain, port, tunnel)
	default:
		d.warn(subjectFirewall, d.firewallFix(ctx, rules, firewall.Needs{Reflector: port}),
			"%v drops TCP port %d from %s, without which the slim build cannot use split mode", v.Chain, port, tunnel)
	}
}
