package firewall

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sheaf/tools/sheaf/internal/display"
)

// A Redirect is a NAT rule that sends connections to a port of the host itself.
type Redirect struct {
	Chain *Chain
	Hook  Hook // Hook is Prerouting for other hosts' connections, and Output for the host's own.
	Port  uint16
	rule  *rule
}

// Redirects returns the rules of that kind that a packet can reach.
func (s *Ruleset) Redirects() (all []Redirect) {
	for _, base := range s.chains {
		if base.hook != Prerouting && base.hook != Output {
			continue
		}
		seen := map[*Chain]bool{base: true}
		for queue := []*Chain{base}; len(queue) > 0; queue = queue[1:] {
			c := queue[0]
			for i := range c.rules {
				r := &c.rules[i]
				if next := c.target(r); next != nil && !seen[next] {
					seen[next] = true
					queue = append(queue, next)
				}
				if port, err := strconv.ParseUint(r.argument, 10, 16); r.action == redirect && err == nil {
					all = append(all, Redirect{c, base.hook, uint16(port), r})
				}
			}
		}
	}
	return all
}

// Client returns the packet of one of the rule's clients, once the rule has redirected it.
func (r Redirect) Client() Packet {
	p := Port{"tcp", r.Port}.Arriving("", false)
	p.IPv6 = !r.Chain.table.sees(false) || r.excludes(versionField, p)
	p.Redirected = true
	for _, c := range r.rule.conditions {
		if slices.Equal(c.fields, []field{inField}) && !c.negated && len(c.elements) == 1 {
			p.In = c.elements[0][0]
		}
	}
	return p
}

// IsForAdopted reports whether the rule asks the policy rules of adopted servers. It works only for its own port.
func (r Redirect) IsForAdopted() bool {
	return slices.Contains(r.rule.text, "fib") && slices.Contains(r.rule.text, "mark")
}

// IsFrom reports whether the rule names all of a LAN.
func (r Redirect) IsFrom(lan netip.Prefix) bool {
	return matchAddresses(r.rule.text.after("saddr"), []netip.Prefix{lan}) == always
}

// destinationPorts matches the ports of a rule, unless they are negated or in a named set.
var destinationPorts = regexp.MustCompile(`((?:tcp |[^!] --)dports? )(\{[^}]*\}|\d[\d,:-]*)`)

// SparesServerPort reports whether the rule is certain not to match a server's port.
func (r Redirect) SparesServerPort(port uint16) bool {
	found := destinationPorts.FindStringSubmatch(strings.Join(r.rule.text, " "))
	if found == nil {
		return false
	}
	values := strings.FieldsFunc(strings.ReplaceAll(found[2], ":", "-"), func(c rune) bool { return strings.ContainsRune("{}, ", c) })
	return !slices.ContainsFunc(values, func(v string) bool { return (&Packet{Ports: []uint16{port}}).matchesPort(v, true) != never })
}

var iptablesComment = regexp.MustCompile(`-m comment --comment ("(\\.|[^"])*"|\S+)`)

// CopyCommand returns the command that adds the same rule for another port.
func (r Redirect) CopyCommand(port uint16) string {
	line, t := destinationPorts.ReplaceAllString(strings.Join(r.rule.text, " "), fmt.Sprint("${1}", port)), r.Chain.table
	if t.isNft() {
		return "nft " + display.ShellQuote(fmt.Sprintf("insert rule %s %s %s %s", t.family, t.name, r.Chain.name, line))
	}
	command := t.program + option("-t", t.name) + option("-I", r.Chain.name)
	for word := range strings.FieldsSeq(iptablesComment.ReplaceAllString(line, "")) {
		command += " " + display.ShellQuote(word)
	}
	return command
}

// SparesSourcePort reports whether the rule leaves the connections from a local port alone.
func (r Redirect) SparesSourcePort(port uint16) bool {
	return r.excludes(sourcePortField, Packet{Ports: []uint16{port}, isReply: true})
}

// excludes reports whether one of the rule's conditions on a field fails for a packet.
func (r Redirect) excludes(f field, p Packet) bool {
	return slices.ContainsFunc(r.rule.conditions, func(c condition) bool {
		return slices.Equal(c.fields, []field{f}) && c.matches(&p) == never
	})
}
