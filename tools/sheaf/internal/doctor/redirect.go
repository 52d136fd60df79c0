package doctor

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"sheaf/tools/sheaf/internal/firewall"
)

const (
	// usualRedirectPort is the usual value of split.redirect. Rules for it may have outlasted that key.
	usualRedirectPort = 4748
	// A gateway with redirect makes its own connections to servers from these source ports. A rule that redirected
	// them would send them back to the gateway.
	firstOwnPort, lastOwnPort = 12000, 14999
)

// redirectPort returns the port on which the gateway accepts redirected clients, or 0.
func (d *doctor) redirectPort() int {
	if d.cfg.Split == nil {
		return 0
	}
	return d.cfg.Split.Redirect
}

// checkRedirect checks that the NAT rules that send clients to the gateway do no harm. No gateway needs such rules.
func (d *doctor) checkRedirect(ctx context.Context) {
	rules := d.host.firewall().Read(ctx)
	port := d.redirectPort()
	before := d.failures + d.warnings
	var covered []string
	for _, r := range rules.Redirects() {
		isConfigured := int(r.Port) == port
		if !isConfigured && r.Port != usualRedirectPort {
			continue
		}
		d.checkRedirectListener(r, isConfigured)
		switch {
		case !isConfigured:
		case r.Hook == firewall.Prerouting:
			covered = append(covered, "clients on the LAN")
			d.checkRedirectInput(rules, r)
		default:
			covered = append(covered, "programs on this host")
			d.checkOwnPorts(r)
		}
	}
	slices.Sort(covered)
	switch err := rules.Unread(firewall.Input); {
	case port == 0 || d.failures+d.warnings != before:
	case len(covered) > 0:
		d.ok(subjectRedirect, "the firewall has rules that send %s to port %d",
			strings.Join(slices.Compact(covered), " and "), port)
	case err != nil:
		d.skip(subjectRedirect, "rules not checked: %v", err)
	case !rules.HasProgram():
		d.skip(subjectRedirect, "rules not checked: %v", firewall.ErrNoProgram)
	default:
		d.ok(subjectRedirect, "no firewall rule redirects clients to port %d, and none is needed", port)
	}
}

// checkRedirectListener reports a rule whose clients are refused because nothing listens on its port.
func (d *doctor) checkRedirectListener(r firewall.Redirect, isConfigured bool) {
	awaitsGateway := isConfigured && !d.isRunning()
	if (awaitsGateway && r.Names(d.tunnelInterface())) || d.listensOn(r.Port) {
		return
	}
	fix := plain("delete that rule, also from the saved firewall configuration")
	if command := r.DeleteCommand(); command != "" {
		fix = fixf("delete the rule from the saved firewall configuration, and run: %s", d.asRoot(command))
	}
	if awaitsGateway {
		fix = fixf("start the gateway, or %s", fix)
	}
	d.warn(subjectRedirect, fix, "%v redirects clients to port %d, on which nothing listens", r.Chain, r.Port)
}

// listensOn reports whether a TCP port is open on any of the host's addresses.
func (d *doctor) listensOn(port uint16) bool {
	addresses := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, own := range d.ownAddresses() {
		addresses = append(addresses, own.Prefix.Addr())
	}
	return slices.ContainsFunc(addresses, func(a netip.Addr) bool {
		return slices.Contains(d.host.setup().Transports(netip.AddrPortFrom(a, port)), "tcp")
	})
}

// checkRedirectInput reports a chain that drops the redirected clients.
func (d *doctor) checkRedirectInput(rules *firewall.Ruleset, r firewall.Redirect) {
	if v := rules.Judge(r.Client()); v.Outcome == firewall.Dropped {
		d.fail(subjectRedirect, fixf("accept TCP port %d from the LAN in that chain", r.Port),
			"%v drops the redirected clients", v.Chain)
	}
}

// checkOwnPorts reports a rule in the output hook that also matches the gateway's own connections.
func (d *doctor) checkOwnPorts(r firewall.Redirect) {
	if !r.SparesSourcePort(firstOwnPort) || !r.SparesSourcePort(lastOwnPort) {
		d.warn(subjectRedirect, fixf("exclude the source ports %d-%d in that rule", firstOwnPort, lastOwnPort),
			"%v also redirects the gateway's own connections, so clients fail whenever split mode is unavailable",
			r.Chain)
	}
}
