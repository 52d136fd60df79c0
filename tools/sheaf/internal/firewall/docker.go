package firewall

import "net/netip"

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
