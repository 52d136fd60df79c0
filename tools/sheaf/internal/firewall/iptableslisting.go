package firewall

import (
	"slices"
	"strings"
)

// iptablesFields maps the options of iptables that take a list of values to fields.
var iptablesFields = map[string]field{
	"-i":            inField,
	"-o":            outField,
	"-s":            sourceField,
	"--src-range":   sourceField,
	"-d":            destinationField,
	"--dst-range":   destinationField,
	"-p":            protocolField,
	"--sport":       sourcePortField,
	"--sports":      sourcePortField,
	"--dport":       destinationPortField,
	"--dports":      destinationPortField,
	"--state":       stateField,
	"--ctstate":     stateField,
	"--dst-type":    addressTypeField,
	"--pkt-type":    castField,
	"--limit":       ordinaryField,
	"--limit-burst": ordinaryField,
}

var iptablesActions = map[string]action{
	"ACCEPT":   accept,
	"DROP":     drop,
	"REJECT":   drop,
	"TARPIT":   drop,
	"RETURN":   leave,
	"REDIRECT": redirect,
	"QUEUE":    delegate,
	"NFQUEUE":  delegate,
	"DNAT":     translate,
}

// parseIptables returns the chains in the output of a program such as iptables-save. program lacks the "-save".
func parseIptables(program, text string) (all []*Chain) {
	var t *table
	for line := range strings.Lines(text) {
		w := words(iptablesWord().FindAllString(line, -1))
		switch first := w.next(); {
		case strings.HasPrefix(first, "*"):
			t = &table{
				program: program,
				family:  familyOf(strings.HasPrefix(program, "ip6")),
				name:    first[1:],
				chains:  map[string]*Chain{},
			}
		case t == nil:
		case strings.HasPrefix(first, ":"):
			c := t.addChain(first[1:])
			if policy := w.next(); policy != "-" {
				c.hook = Hook(strings.ToLower(c.name))
				c.translates = t.name == "nat"
				c.drops = policy == "DROP"
			}
			all = append(all, c)
		case first == "-A":
			if c := t.chains[w.next()]; c != nil {
				c.rules = append(c.rules, parseIptablesRule(w, t))
			}
		}
	}
	return all
}

// parseIptablesRule parses the words that follow the name of a rule's chain.
func parseIptablesRule(w words, t *table) (r rule) {
	text := w
	for len(w) > 0 {
		negated := w.skip("!")
		switch option := w.next(); option {
		case "--comment":
			w.next()
		case "-m":
			module := w.next()
			hasOptions := strings.HasPrefix(w.peek(), "--") || w.peek() == "!"
			if !hasOptions && module != "tcp" && module != "udp" {
				r.doubt()
			}
		case "-g":
			r.action = goTo
			r.argument = w.next()
			return r
		case "-j":
			target := w.next()
			r.action = iptablesActions[target]
			r.argument = w.after("--to-ports")
			if t.chains[target] != nil {
				r.action = jump
				r.argument = target
			}
			if r.action == redirect {
				r.text = text
			}
			return r
		case "--tcp-flags":
			mask := w.next()
			r.require(flagsField, negated, w.next()+"/"+mask)
		case "-f", "--rt-type": // Ordinary packets are no fragments, and have no routing header.
			r.require(ordinaryField, !negated, iptablesValues(option, &w)...)
		default:
			r.require(iptablesFields[option], negated, iptablesValues(option, &w)...)
		}
	}
	return r
}

// iptablesValues removes an option's arguments, and returns their values as nft would spell them.
func iptablesValues(option string, w *words) []string {
	end := slices.IndexFunc(*w, func(word string) bool { return word == "!" || strings.HasPrefix(word, "-") })
	if end < 0 {
		end = len(*w)
	}
	text := strings.Join((*w)[:end], ",")
	*w = (*w)[end:]
	switch iptablesFields[option] {
	case inField, outField:
		if prefix, isPattern := strings.CutSuffix(text, "+"); isPattern {
			text = prefix + "*"
		}
		return []string{text}
	case sourcePortField, destinationPortField:
		text = strings.ReplaceAll(text, ":", "-")
	}
	return strings.Split(strings.ToLower(text), ",")
}
