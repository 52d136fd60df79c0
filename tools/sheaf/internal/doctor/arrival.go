package doctor

import (
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// An arrival is the first packet of a connection from a peer, whose address is unknown. Its
// methods work out what a firewall can do with it. A condition that they do not understand may or
// may not hold, so they find a packet dropped only if that is certain.
type arrival struct {
	protocol string // protocol is "udp" or "tcp".
	port     int    // port is 0 for any port.
	v6       bool
	iface    string // iface is empty for any interface but loopback.
	egress   string // egress is the interface on which a forwarded packet leaves, or empty for any other than iface.
	// redirected is true for a client that a NAT rule has sent to the port. Peers connect to the port itself.
	redirected bool
	// from and to are the addresses of a forwarded packet, if they are known.
	from netip.Prefix
	to   netip.Addr
}

// A match says whether a condition holds. The lowest value of a rule's conditions is the rule's.
type match int

const (
	never match = iota
	perhaps
	certainly
)

func matchIf(holds bool) match {
	if holds {
		return certainly
	}
	return never
}

// fates is a set of the ways in which a packet can leave a chain.
type fates uint8

const (
	accepted fates = 1 << iota
	dropped
	returned
)

// isDroppedBy reports whether a base chain is certain to drop the packet. all holds its jump targets.
func (a arrival) isDroppedBy(c *chain, all []*chain) bool {
	f := a.walk(c, all, make(map[*chain]fates))
	return f&accepted == 0 && (f&returned == 0 || c.drops)
}

// walk returns the packet's possible fates in a chain. known holds the chains that were walked.
func (a arrival) walk(c *chain, all []*chain, known map[*chain]fates) (possible fates) {
	if f, ok := known[c]; ok {
		return f
	}
	known[c] = returned // The kernel rejects loops, but the text is not trusted to have none.
	defer func() { known[c] = possible }()
	for _, line := range c.lines {
		for _, r := range expandRule(line) {
			conditions, f, continues := a.verdict(r, c, all, known)
			m := a.matches(conditions)
			if m == never {
				continue
			}
			possible |= f
			if m == certainly && !continues {
				return possible
			}
		}
	}
	return possible | returned
}

// verdict splits a rule of chain c into its conditions and their consequences. continues is true if
// a matching packet can reach the next rule.
func (a arrival) verdict(r rule, c *chain, all []*chain, known map[*chain]fates) (conditions rule, f fates, continues bool) {
	last := len(r) - 1
	if i := slices.IndexFunc(all, func(o *chain) bool { return o.table == c.table && o.name == r[last] }); i >= 0 {
		conditions, f = r[:last], a.walk(all[i], all, known)
		switch before := r[max(last-1, 0):last]; {
		case before.has("goto", "-g"):
			return r[:last-1], f, false
		case before.has("jump"):
			return r[:last-1], f &^ returned, f&returned != 0
		case strings.Contains(c.table, " -t "): // Only iptables has no keyword here.
			return conditions, f &^ returned, f&returned != 0
		}
	}
	for i, word := range r {
		switch strings.ToLower(word) {
		case "accept":
			return r[:i], accepted, false
		case "drop", "reject":
			return r[:i], dropped, false
		case "return":
			return r[:i], returned, false
		case "queue", "nfqueue", "vmap", "jump", "goto": // The verdict is not in the listing.
			return r[:i], accepted | dropped, true
		}
	}
	return r, 0, true
}

var (
	verdictMap   = regexp.MustCompile(`^(.*) vmap \{(.*)\}`)
	anonymousSet = regexp.MustCompile(`\{[^{}]*\}`)
)

// expandRule splits a rule into words, of which a set is one, with commas between its elements. A
// rule with an anonymous verdict map becomes one rule for each element.
func expandRule(line string) (rules []rule) {
	line = stripRule(line)
	lines := []string{line}
	if m := verdictMap.FindStringSubmatch(line); m != nil {
		lines = nil
		for element := range strings.SplitSeq(m[2], ",") {
			lines = append(lines, m[1]+" "+strings.Replace(element, " : ", " ", 1))
		}
	}
	for _, line := range lines {
		line = anonymousSet.ReplaceAllStringFunc(line, func(set string) string { return strings.Join(strings.Fields(set[1:len(set)-1]), "") })
		if r := strings.Fields(line); len(r) > 0 {
			rules = append(rules, r)
		}
	}
	return rules
}

// matches evaluates the conditions of a rule in the syntax of either nft or iptables.
func (a arrival) matches(r rule) match {
	if r.has(".") { // Concatenations are not understood.
		return perhaps
	}
	next := func() (word string) {
		if len(r) > 0 {
			word, r = r[0], r[1:]
		}
		return word
	}
	result := certainly
	for len(r) > 0 {
		field := next()
		if m, isPrefix := a.matchesPrefix(field); isPrefix {
			result = min(result, m)
			continue
		}
		negated := field == "!"
		if negated {
			field = next()
		}
		values := next()
		if values == "!=" {
			negated, values = true, next()
		}
		m := never
		for value := range strings.SplitSeq(values, ",") {
			m = max(m, a.matchesValue(field, value))
		}
		if negated {
			m = certainly - m
		}
		result = min(result, m)
	}
	return result
}

// matchesPrefix evaluates a word of nft that names the header of the next condition.
func (a arrival) matchesPrefix(word string) (m match, isPrefix bool) {
	switch word {
	case "ct", "meta", "th":
		return certainly, true
	case "ip", "ip6":
		return matchIf(a.v6 == (word == "ip6")), true
	case "tcp", "udp", "icmp", "icmpv6", "igmp", "sctp", "udplite", "esp", "ah":
		return matchIf(word == a.protocol), true
	}
	return perhaps, false
}

// matchesValue evaluates a condition for one of its values.
func (a arrival) matchesValue(field, value string) match {
	if value == "" || strings.ContainsAny(value, "@<>&!") { // Named sets and operators are not understood.
		return perhaps
	}
	switch field {
	case "-m":
		return certainly // The module's options follow as conditions of their own.
	case "state", "--state", "--ctstate":
		return matchIf(strings.EqualFold(value, "new") || value == "DNAT" && a.redirected)
	case "status":
		if value == "dnat" {
			return matchIf(a.redirected)
		}
	case "-p", "l4proto", "protocol", "nexthdr":
		return matchIf(value == a.protocol || value == "all" || value == map[string]string{"tcp": "6", "udp": "17"}[a.protocol])
	case "nfproto":
		return matchIf(a.v6 == (value == "ipv6"))
	case "dport", "--dport", "--dports":
		from, to, isRange := strings.Cut(strings.Replace(value, ":", "-", 1), "-")
		if !isRange {
			to = from
		}
		low, errLow := strconv.Atoi(from)
		high, errHigh := strconv.Atoi(to)
		if a.port != 0 && errLow == nil && errHigh == nil {
			return matchIf(low <= a.port && a.port <= high)
		}
	case "saddr", "-s":
		return matchAddresses(value, a.from)
	case "daddr", "-d":
		return matchAddresses(value, netip.PrefixFrom(a.to, a.to.BitLen()))
	case "iif", "iifname", "-i":
		return matchInterface(value, a.iface, a.egress)
	case "oif", "oifname", "-o":
		return matchInterface(value, a.egress, a.iface)
	}
	return perhaps
}

// matchAddresses compares an address or a prefix in a rule with the addresses that a packet may have.
func matchAddresses(value string, packet netip.Prefix) match {
	p, _ := netip.ParsePrefix(value)
	if a, err := netip.ParseAddr(value); err == nil {
		p = netip.PrefixFrom(a, a.BitLen())
	}
	if !p.IsValid() || !packet.IsValid() || p.Overlaps(packet) && p.Bits() > packet.Bits() {
		return perhaps
	}
	return matchIf(p.Overlaps(packet))
}

// matchInterface compares a pattern with one of a packet's interfaces. An empty name stands for any
// interface except loopback and the packet's opposite one.
func matchInterface(pattern, name, opposite string) match {
	if name == "" && pattern != "lo" && pattern != opposite {
		return perhaps
	}
	same, _ := path.Match(strings.Replace(pattern, "+", "*", 1), name)
	return matchIf(same)
}
