package doctor

import (
	"slices"
	"strings"

	"sheaf/internal/core/binding"
	"sheaf/tools/sheaf/internal/firewall"
)

// checkRedirectedPorts reports the brokers' ports in protocols that a chain's rules leave out.
func (d *doctor) checkRedirectedPorts(rules []firewall.Redirect) {
	if len(d.cfg.Split.Servers) > 0 {
		return // The ports in protocols do not decide what is split.
	}
	for _, port := range binding.NamedTCPPorts(d.cfg.Bindings()) {
		var commands []string
		for _, r := range rules {
			covered := slices.ContainsFunc(rules, func(o firewall.Redirect) bool { return o.Chain == r.Chain && !o.SparesServerPort(port) })
			if command := r.CopyCommand(port); !covered && !slices.Contains(commands, command) {
				commands = append(commands, command)
			}
		}
		if len(commands) > 0 {
			d.warn("redirect", "run as root: "+strings.Join(commands, " && ")+saveRules,
				"the redirect rules leave out the broker's port %d, so its clients use packet mode", port)
		}
	}
}
