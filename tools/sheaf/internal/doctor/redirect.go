package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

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
	s := d.host.readRuleset(ctx, true, true)
	all := slices.Concat(s.iptables, s.nft)
	before := d.failures + d.warnings
	var covered []string
	var rules []redirectRule
	for _, c := range all {
		for _, line := range c.lines {
			r := parseRule(line)
			if !r.has("redirect") || !r.has(fmt.Sprint(":", port), strconv.Itoa(port)) {
				continue
			}
			hook := c.hookIn(all)
			if hook != "" && !r.isForAdopted() {
				rules = append(rules, redirectRule{c, strings.TrimSpace(line)})
			}
			switch hook {
			case "prerouting":
				covered = append(covered, "clients on the LAN")
				d.checkRedirectInput(s, arrival{port: port, protocol: "tcp", redirected: true, iface: r.valueOf("iifname", "-i"), v6: c.isIPv6() || r.has("ip6")})
			case "output":
				covered = append(covered, "programs on this host")
				d.checkOwnPorts(c, r)
			}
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
	case s.err != nil:
		d.warn("redirect", "try sudo", "cannot read the firewall rules: %v", s.err)
	case s.listed:
		d.warn("redirect", addRedirect, "no firewall rule redirects clients to port %d, so they use packet mode", port)
	default:
		d.skip("redirect", "rules not checked: neither nft nor iptables-save is installed")
	}
}

// checkRedirectInput reports the input chains that drop redirected clients.
func (d *doctor) checkRedirectInput(s ruleset, a arrival) {
	for _, c := range s.inputChainsThatDrop(a) {
		d.fail("redirect", fmt.Sprintf("accept TCP port %d from the LAN in that chain", a.port), "chain %s of %s drops the redirected clients", c.name, c.table)
	}
}

// checkOwnPorts reports a rule in the output hook that also matches the gateway's own connections.
func (d *doctor) checkOwnPorts(c *chain, r rule) {
	nft, iptables := fmt.Sprint(hostsetup.FirstOwnPort, "-", hostsetup.LastOwnPort), fmt.Sprint(hostsetup.FirstOwnPort, ":", hostsetup.LastOwnPort)
	if !r.has(nft, iptables) {
		d.warn("redirect", "exclude the source ports "+nft+" in that rule",
			"chain %s of %s also redirects the gateway's own connections, so clients fail whenever split mode is unavailable", c.name, c.table)
	}
}
