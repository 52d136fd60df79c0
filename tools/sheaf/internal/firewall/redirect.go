package firewall

import (
	"fmt"
	"slices"
	"strconv"

	"sheaf/internal/base/lazyregexp"
	"sheaf/tools/sheaf/internal/base/display"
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

// Names reports whether the rule has an interface's name, as one does that matches only while the interface exists.
func (r Redirect) Names(name string) bool {
	return slices.ContainsFunc(r.rule.text, func(word string) bool { return unquote(word) == name })
}

// DeleteCommand returns the command that deletes the rule, or "" if that would need the rule's handle.
func (r Redirect) DeleteCommand() string {
	t := r.Chain.table
	if t.isNft() {
		isUnrelated := func(other rule) bool { return other.action != redirect || other.argument != r.rule.argument }
		if slices.ContainsFunc(r.Chain.rules, isUnrelated) {
			return ""
		}
		return fmt.Sprintf("nft flush chain %s %s %s",
			t.family, display.ShellQuote(t.name), display.ShellQuote(r.Chain.name))
	}
	command := t.program + option("-t", t.name) + option("-D", r.Chain.name)
	for _, word := range r.rule.text {
		if len(word) > 1 && word[0] == '"' {
			word = iptablesEscape().ReplaceAllString(word[1:len(word)-1], "$1")
		}
		command += " " + display.ShellQuote(word)
	}
	return command
}

var iptablesEscape = lazyregexp.New(`\\(.)`)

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
