package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sheaf/tools/sheaf/internal/firewall"
	"sheaf/tools/sheaf/internal/hostsetup"
)

const addRedirect = `run "sheaf join --refresh" and the firewall commands that it prints, or add the rules under "The slim build" in docs/split.md`

// redirectPort returns the port to which the firewall must redirect the clients, or 0.
func (d *doctor) redirectPort() int {
	if d.cfg.Split == nil {
		return 0
	}
	return d.cfg.Split.Redirect
}

// checkRedirect checks the firewall rules that the slim build needs for split mode.
func (d *doctor) checkRedirect(ctx context.Context) {
	port := d.redirectPort()
	if port == 0 {
		if d.host.slim && d.isRunning() && d.running.Settings != nil && slices.Contains(d.running.Settings.Local, "split") {
			d.warn("redirect", "set redirect = 4748 in [split], restart the gateway, and add the rules in docs/split.md",
				"the slim build cannot follow the hub into split mode without a redirect rule")
		}
		return
	}
	s := d.host.firewall().Read(ctx)
	before := d.failures + d.warnings
	var covered []string
	var rules []firewall.Redirect
	for _, r := range s.Redirects() {
		if int(r.Port) != port {
			continue
		}
		if !r.IsForAdopted() {
			rules = append(rules, r)
		}
		if r.Hook == firewall.Prerouting {
			covered = append(covered, "clients on the LAN")
			d.checkRedirectInput(s, r)
		} else {
			covered = append(covered, "programs on this host")
			d.checkOwnPorts(r)
		}
	}
	d.checkRedirectedPorts(rules)
	slices.Sort(covered)
	covered = slices.Compact(covered)
	switch {
	case d.failures+d.warnings != before:
	case len(covered) == 1:
		d.ok("redirect", "the firewall has a rule for port %d, but only for %s", port, covered[0])
	case len(covered) > 1:
		d.ok("redirect", "the firewall has rules that send %s to port %d", strings.Join(covered, " and "), port)
	case s.Unread(firewall.Input) != nil:
		d.warn("redirect", "try sudo", "cannot read the firewall rules: %v", s.Unread(firewall.Input))
	case s.HasProgram():
		d.warn("redirect", addRedirect, "no firewall rule redirects clients to port %d, so they use packet mode", port)
	default:
		d.skip("redirect", "rules not checked: neither nft nor iptables-save is installed")
	}
}

// checkRedirectInput reports a chain that drops the redirected clients.
func (d *doctor) checkRedirectInput(rules *firewall.Ruleset, r firewall.Redirect) {
	if v := rules.Judge(r.Client()); v.Outcome == firewall.Dropped {
		d.fail("redirect", fmt.Sprintf("accept TCP port %d from the LAN in that chain", r.Port), "%v drops the redirected clients", v.Chain)
	}
}

// checkOwnPorts reports a rule in the output hook that also matches the gateway's own connections.
func (d *doctor) checkOwnPorts(r firewall.Redirect) {
	if !r.SparesSourcePort(hostsetup.FirstOwnPort) || !r.SparesSourcePort(hostsetup.LastOwnPort) {
		d.warn("redirect", fmt.Sprintf("exclude the source ports %d-%d in that rule", hostsetup.FirstOwnPort, hostsetup.LastOwnPort),
			"%v also redirects the gateway's own connections, so clients fail whenever split mode is unavailable", r.Chain)
	}
}
