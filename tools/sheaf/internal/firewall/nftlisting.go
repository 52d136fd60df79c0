package firewall

import (
	"slices"
	"strings"
)

// maxSetText bounds the elements of a named set, in bytes. A rule with a longer one is not understood.
const maxSetText = 8 << 10

// An nftListing parses the output of "nft list ruleset", in which a table's sets precede its chains.
type nftListing struct {
	chains []*Chain

	table *table // table is nil in a table that sees no IP packet.
	chain *Chain
	set   *namedSet
	sets  map[string]*namedSet
}

// A namedSet is a set or a map of a table.
type namedSet struct {
	text    string // text starts at the keyword "elements".
	unknown bool   // unknown is true if the set is too long, or if packets change it.
}

// parseNft returns the chains of a listing.
func parseNft(text string) []*Chain {
	var l nftListing
	for line := range strings.Lines(text) {
		l.parseLine(line)
	}
	return l.chains
}

func (l *nftListing) parseLine(line string) {
	if l.set != nil && strings.TrimSpace(line) != "}" {
		l.set.parseLine(line)
		return
	}
	w := words(nftWord().FindAllString(line, -1))
	switch first := w.peek(); {
	case first == "}":
		l.chain = nil
		l.set = nil
	case first == "table" && len(w) > 2:
		l.table = nil
		l.chain = nil
		l.sets = map[string]*namedSet{}
		if slices.Contains([]string{"ip", "ip6", "inet"}, w[1]) {
			l.table = &table{program: "nft", family: w[1], name: w[2], chains: map[string]*Chain{}}
		}
	case l.table == nil || len(w) == 0:
	case l.chain != nil && first == "type":
		l.chain.hook = Hook(w.after("hook"))
		l.chain.translates = w.after("type") == "nat"
		l.chain.drops = w.after("policy") == "drop"
	case l.chain != nil:
		l.chain.rules = append(l.chain.rules, parseNftRule(w, l.sets)...)
	case first == "flags" && slices.Contains(w, "dormant"):
		l.table = nil
	case first == "chain" && len(w) > 1:
		l.chain = l.table.addChain(w[1])
		l.chains = append(l.chains, l.chain)
	case (first == "set" || first == "map") && len(w) > 1:
		l.set = new(namedSet)
		l.sets["@"+w[1]] = l.set
	}
}

func (s *namedSet) parseLine(line string) {
	line = strings.TrimSpace(line)
	switch {
	case s.unknown:
	case strings.HasPrefix(line, "flags") && (strings.Contains(line, "dynamic") || strings.Contains(line, "timeout")):
		s.unknown = true
	case len(s.text)+len(line) > maxSetText:
		s.unknown = true
	case s.text != "" || strings.HasPrefix(line, "elements"):
		s.text += line
	}
}

// elements returns the words between the set's braces. It accepts a nil receiver.
func (s *namedSet) elements() (w words, known bool) {
	if s == nil || s.unknown {
		return nil, false
	}
	w = nftWord().FindAllString(s.text, -1)
	w.until("{")
	return w.until("}"), true
}
