package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sheaf/internal/core/binding"
	"sheaf/tools/sheaf/internal/display"
)

// A redirectRule is a firewall rule that sends clients to the gateway.
type redirectRule struct {
	chain *chain
	line  string
}

// destinationPorts matches the ports of a rule, unless they are negated or in a named set.
var destinationPorts = regexp.MustCompile(`((?:tcp |[^!] --)dports? )(\{[^}]*\}|\d[\d,:-]*)`)

// excludes reports whether the rule is certain not to match a server's port.
func (r redirectRule) excludes(port uint16) bool {
	found := destinationPorts.FindStringSubmatch(r.line)
	return found != nil && !slices.ContainsFunc(parseRule(found[2]), func(value string) bool {
		return arrival{port: int(port)}.matchesValue("dport", value) != matchIf(false)
	})
}

// copyFor returns the command that adds the same rule for another port.
func (r redirectRule) copyFor(port uint16) string {
	line := destinationPorts.ReplaceAllString(r.line, fmt.Sprint("${1}", port))
	if !strings.Contains(r.chain.table, " -t ") {
		return "nft " + display.ShellQuote(fmt.Sprintf("insert rule %s %s %s", r.chain.table, r.chain.name, line))
	}
	words := []string{r.chain.table, "-I", display.ShellQuote(r.chain.name)}
	for word := range strings.FieldsSeq(iptablesComment.ReplaceAllString(line, "")) {
		words = append(words, display.ShellQuote(word))
	}
	return strings.Join(words, " ")
}

var iptablesComment = regexp.MustCompile(`-m comment --comment ("(\\.|[^"])*"|\S+)`)

// checkRedirectedPorts reports the brokers' ports in protocols that a chain's rules leave out.
func (d *doctor) checkRedirectedPorts(rules []redirectRule) {
	if len(d.cfg.Split.Servers) > 0 {
		return // The ports in protocols do not decide what is split.
	}
	for _, port := range binding.NamedTCPPorts(d.cfg.Bindings()) {
		var commands []string
		for _, r := range rules {
			covered := slices.ContainsFunc(rules, func(o redirectRule) bool { return o.chain == r.chain && !o.excludes(port) })
			if command := r.copyFor(port); !covered && !slices.Contains(commands, command) {
				commands = append(commands, command)
			}
		}
		if len(commands) > 0 {
			d.warn("redirect", "run as root: "+strings.Join(commands, " && ")+saveRules,
				"the redirect rules leave out the broker's port %d, so its clients use packet mode", port)
		}
	}
}
