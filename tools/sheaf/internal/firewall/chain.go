package firewall

import (
	"slices"
	"strings"
)

// A Hook is a place on a packet's way through the kernel.
type Hook string

// These are the hooks of netfilter, as nft spells them.
const (
	Prerouting  Hook = "prerouting"
	Input       Hook = "input"
	Forward     Hook = "forward"
	Output      Hook = "output"
	Postrouting Hook = "postrouting"
)

// A table is a group of chains that can jump to each other.
type table struct {
	// program is "nft", or a form of iptables such as "ip6tables-legacy".
	program string
	family  string // family is "ip", "ip6" or "inet".
	name    string
	chains  map[string]*Chain
}

func (t *table) isNft() bool { return t.program == "nft" }

func (t *table) sees(ipv6 bool) bool { return t.family == "inet" || t.family == familyOf(ipv6) }

func familyOf(ipv6 bool) string {
	if ipv6 {
		return "ip6"
	}
	return "ip"
}

// hasChain reports whether the name of one of the table's chains starts with a prefix.
func (t *table) hasChain(prefixes ...string) bool {
	for name := range t.chains {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return true
		}
	}
	return false
}

func (t *table) addChain(name string) *Chain {
	c := &Chain{table: t, name: name}
	t.chains[name] = c
	return c
}

// A Chain is a list of a firewall's rules.
type Chain struct {
	table      *table
	name       string
	hook       Hook // hook is empty if only other chains lead here.
	translates bool // translates is true for a chain of address translation, which does not filter.
	drops      bool // drops is true if the default policy is to drop.
	rules      []rule
}

// String names the chain for the user.
func (c *Chain) String() string {
	if c.table.isNft() {
		return "chain " + c.name + " of " + c.table.family + " " + c.table.name
	}
	return "chain " + c.name + " of " + c.table.program + " -t " + c.table.name
}

// filters reports whether the kernel passes a packet to the chain, and lets the chain drop it.
func (c *Chain) filters(p Packet) bool {
	return !c.translates && c.table.sees(p.IPv6) && slices.Contains(p.hooks(), c.hook)
}

// target returns the chain to which one of the chain's rules leads, or nil.
func (c *Chain) target(r *rule) *Chain {
	if r.action != jump && r.action != goTo {
		return nil
	}
	return c.table.chains[r.argument]
}

// An action is what a rule does with a packet that meets its conditions.
type action int

const (
	proceed action = iota // The packet goes on to the next rule.
	accept
	drop
	leave // The packet returns from the chain.
	jump
	goTo
	redirect
	translate // The packet gets another destination.
	delegate  // The verdict is not in the listing, as with a queue.
)

// A rule has the same form for nft and iptables.
type rule struct {
	conditions []condition
	action     action
	argument   string // argument is the chain of a jump or goTo, or the port of a redirect.
	text       words  // text is kept only for a redirect. For iptables, it starts after the name of the chain.
}

// require adds the condition that a field has one of some values.
func (r *rule) require(f field, negated bool, values ...string) {
	c := condition{fields: []field{f}, negated: negated}
	for _, v := range values {
		c.elements = append(c.elements, []string{v})
	}
	r.conditions = append(r.conditions, c)
}

// doubt adds a condition that is not understood.
func (r *rule) doubt() { r.require(unknownField, false, "") }
