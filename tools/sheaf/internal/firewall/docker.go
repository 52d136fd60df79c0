package firewall

import (
	"context"
	"net/netip"
	"slices"
)

// DockerCommands returns the commands that make a host with Docker forward packets between a tunnel and some LANs.
// They do not depend on the host's rules, because Docker consults the chain DOCKER-USER before its own.
func DockerCommands(n Network, tunnel string, lans []netip.Prefix) (commands []string) {
	for _, o := range newPlan(Needs{Tunnel: tunnel, LANs: lans}, n).openings() {
		program := "iptables"
		if o.rule.IPv6 {
			program = "ip6tables"
		}
		commands = append(commands, program+" -I DOCKER-USER"+iptablesConditions(o.rule)+" -j ACCEPT")
	}
	return commands
}

// MissingWithDocker returns the commands that a gateway's LANs of one IP version need once Docker has set the policy of
// the chain FORWARD to DROP. They work before and after that, because Docker leaves other rules in the chain alone.
func (h *Host) MissingWithDocker(ctx context.Context, s *Ruleset, needs Needs, ipv6 bool) (commands []string) {
	if h.IsOpenWrt() || isUFWActive(ctx, h) { // Their own rules are in effect with Docker too.
		return nil
	}
	program := "iptables"
	if ipv6 {
		program = "ip6tables"
	}

	isForward := func(c *Chain) bool {
		return c.table.program == program && c.table.name == "filter" && c.hook == Forward
	}
	chains := slices.Concat(s.chains, parseIptables(program, "*filter\n:FORWARD ACCEPT"))
	closed := *chains[slices.IndexFunc(chains, isForward)]
	closed.drops = true

	n, _ := h.Network() // Without it, the rules name no interface.
	for _, o := range newPlan(needs, n).openings() {
		if o.isMissingIn(&closed) {
			commands = append(commands, closed.insertCommand(o.rule))
		}
	}
	return unique(commands)
}
