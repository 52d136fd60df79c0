package firewall

import (
	"slices"
	"strings"
)

// nftFields maps the selectors of nft, without the name of their header, to fields.
var nftFields = map[string]field{
	"iif": inField, "iifname": inField, "oif": outField, "oifname": outField,
	"saddr": sourceField, "daddr": destinationField, "sport": sourcePortField, "dport": destinationPortField,
	"l4proto": protocolField, "protocol": protocolField, "nexthdr": protocolField, "nfproto": versionField,
	"state": stateField, "status": statusField, "pkttype": castField,
}

var nftActions = map[string]action{
	"accept": accept, "drop": drop, "reject": drop, "return": leave, "jump": jump, "goto": goTo,
	"redirect": redirect, "queue": delegate, "vmap": delegate,
}

// An nftRule parses one line of a chain.
type nftRule struct {
	words
	rule
	sets map[string]*namedSet
}

// parseNftRule returns one rule, or one for each element of a verdict map.
func parseNftRule(w words, sets map[string]*namedSet) []rule {
	p := nftRule{words: w, sets: sets}
	for {
		p.skipInert()
		if p.peek() == "dnat" { // Elsewhere in a rule, this word is a connection's status.
			p.action = translate
			return []rule{p.rule}
		}
		if _, isAction := nftActions[p.peek()]; isAction || p.peek() == "" {
			break
		}
		if p.parseSpecial() {
			continue
		}
		fields := p.parseSelectors()
		if fields != nil && p.skip("vmap") {
			return p.parseVerdictMap(fields)
		}
		if fields == nil || !p.parseComparison(fields) {
			p.doubt() // The following words may belong to the unknown expression, so none is taken for a condition.
			break
		}
	}
	p.action, p.argument = findNftAction(p.words)
	if p.action == redirect {
		p.text = w
	}
	return []rule{p.rule}
}

func findNftAction(w words) (a action, argument string) {
	for len(w) > 0 {
		if a, ok := nftActions[w.next()]; ok {
			w.skip("to")
			return a, strings.TrimPrefix(unquote(w.peek()), ":")
		}
	}
	return proceed, ""
}

// skipInert removes the statements that do not affect a packet.
func (p *nftRule) skipInert() {
	for {
		var options []string
		switch {
		case p.skip("comment"):
			p.next()
		case p.skip("counter"):
			options = []string{"packets", "bytes", "name"}
		case p.skip("log"):
			options = []string{"prefix", "level", "group", "snaplen", "queue-threshold", "flags"}
		default:
			return
		}
		for p.skip(options...) {
			p.next()
		}
	}
}

// parseSpecial parses the next condition if it has a syntax of its own, and reports whether it has.
func (p *nftRule) parseSpecial() bool {
	start := p.words
	switch p.next() + " " + p.next() {
	case "limit rate":
		p.require(ordinaryField, p.skip("over"), "")
		p.next()
		p.skip("bytes/second", "kbytes/second", "mbytes/second")
		if p.skip("burst") {
			p.next()
			p.next()
		}
		return true
	case "tcp flags":
		p.require(protocolField, false, "tcp")
		if p.parseFlags() {
			return true
		}
	case "fib daddr":
		if p.skip("type") && p.parseComparison([]field{addressTypeField}) {
			return true
		}
	case "fib saddr":
		for p.skip(".") {
			p.next()
		}
		if p.skip("oif", "check") && slices.Contains([]string{"missing", "0", "exists"}, p.peek()) {
			p.require(ordinaryField, p.next() != "exists", "")
			return true
		}
	}
	p.words = start
	return false
}

// parseFlags parses "syn / syn,ack", "& (syn | ack) == syn", "syn" or the negation of one of them.
func (p *nftRule) parseFlags() bool {
	var mask string
	if p.skip("&") {
		mask = p.parseFlagList()
	}
	negated := p.skip("!=")
	p.skip("==")
	if p.peek() == "{" || p.peek() == "!" {
		return false
	}
	set := p.parseFlagList()
	if p.skip("/") {
		mask = p.parseFlagList()
	}
	if mask == "" && negated {
		mask = "all"
	} else if mask == "" { // Any of the flags is enough.
		mask = set
		set = "none"
		negated = true
	}
	p.require(flagsField, negated, set+"/"+mask)
	return true
}

func (p *nftRule) parseFlagList() string {
	p.skip("(")
	flags := []string{p.next()}
	for p.skip(",", "|") {
		flags = append(flags, p.next())
	}
	p.skip(")")
	return strings.Join(flags, ",")
}

// parseSelectors parses a selector or a concatenation of them. It returns nil if the next word starts none.
func (p *nftRule) parseSelectors() (fields []field) {
	for more := true; more; more = p.skip(".") {
		header := p.peek()
		switch {
		case p.skip("ip", "ip6"):
			p.require(versionField, false, map[string]string{"ip": "ipv4", "ip6": "ipv6"}[header])
		case p.skip("tcp", "udp", "icmp", "icmpv6", "igmp", "sctp", "dccp", "udplite", "esp", "ah"):
			p.require(protocolField, false, header)
		case p.skip("rt", "frag", "hbh", "mh"): // Ordinary packets have no extension header.
			if header == "rt" && p.peek() != "type" {
				return nil
			}
			p.require(ordinaryField, true, "")
		case p.skip("meta", "ct", "th"):
		case header == "ether":
			p.next()
			p.next()
			fields = append(fields, unknownField)
			continue
		case !strings.HasPrefix(header, "iif") && !strings.HasPrefix(header, "oif"):
			return nil
		}
		name := p.next()
		switch {
		case slices.Contains([]string{"original", "reply", "option", "count"}, name):
			// These selectors have more words.
			return nil
		case header == "meta" && name == "protocol":
			name = "nfproto"
		}
		fields = append(fields, nftFields[name])
	}
	return fields
}

// parseComparison parses the operator and the values that follow some selectors, and reports whether it could.
func (p *nftRule) parseComparison(fields []field) bool {
	c := condition{fields: fields, negated: p.skip("!=", "!")}
	p.skip("==")
	operator := p.peek()
	var list words
	switch {
	case slices.Contains([]string{"", "set", "map", "&", "|", "^", "<<", ">>"}, operator):
		return false
	case p.skip("<", "<=", ">", ">="):
		list = words{operator + p.next()}
	default:
		var known bool
		list, known = p.parseValues()
		if !known {
			p.doubt()
			return true
		}
	}
	for len(list) > 0 {
		c.elements = append(c.elements, parseKey(list.until(",")))
	}
	p.conditions = append(p.conditions, c)
	return true
}

// parseValues returns the words of a set, a list or a single value.
func (p *nftRule) parseValues() (list words, known bool) {
	if p.skip("{") {
		return p.until("}"), true
	}
	if strings.HasPrefix(p.peek(), "@") {
		return p.sets[p.next()].elements()
	}
	list = words{p.next()}
	for p.peek() == "," || p.peek() == "." {
		list = append(list, p.next(), p.next())
	}
	return list, true
}

// parseKey returns the values with which an element starts. It has several if it is a concatenation.
func parseKey(element words) []string {
	values := []string{unquote(element.next())}
	for element.skip(".") {
		values = append(values, unquote(element.next()))
	}
	return values
}

func (p *nftRule) parseVerdictMap(fields []field) (rules []rule) {
	list, known := p.parseValues()
	if !known {
		p.doubt()
		p.action = delegate
		return []rule{p.rule}
	}
	for len(list) > 0 {
		element := list.until(",")
		key := condition{fields: fields, elements: [][]string{parseKey(element.until(":"))}}
		r := rule{conditions: append(slices.Clip(p.conditions), key)}
		r.action, r.argument = findNftAction(element)
		rules = append(rules, r)
	}
	return rules
}
