package forecast

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"sheaf/internal/base/lazyregexp"
	"sheaf/tools/replay/msglog"
)

// Rules lists the forms that ParseRule accepts.
const Rules = "topic:LEVEL, client[:WORDS], client-chars:N or address[/BITS]"

// A ruleKind says which part of the traffic names a site.
type ruleKind int

const (
	oneLink ruleKind = iota
	byTopic
	byClient
	byClientWords
	byClientChars
	byAddress
)

// A Rule finds the site of a message or a packet. The zero value puts all traffic on one link.
type Rule struct {
	kind ruleKind
	// n is the first topic level, counted from 1, or the length of a prefix in words, characters or bits.
	n         int
	lastLevel int
}

const maxBits = 128

var (
	ruleSyntax = lazyregexp.New(`^([a-z-]+)(?:[:=/ ]+([1-9]\d{0,2})(?:-([1-9]\d{0,2}))?)?$`)
	word       = lazyregexp.New(`[\pL\pM\pN]+`)
)

// ParseRule parses one of the Rules. A topic level can also be a range, such as 1-2.
func ParseRule(text string) (Rule, error) {
	errSyntax := fmt.Errorf("expected %s, such as topic:2 for site/plant-7/temp", Rules)
	m := ruleSyntax().FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if m == nil {
		return Rule{}, errSyntax
	}
	n, _ := strconv.Atoi(m[2]) // An absent number becomes 0.
	last, _ := strconv.Atoi(m[3])
	switch name := m[1]; {
	case name == "topic" && n > 0 && (last == 0 || last >= n):
		return Rule{kind: byTopic, n: n, lastLevel: max(n, last)}, nil
	case last > 0: // Only topic levels can be a range.
	case name == "client" && n == 0:
		return Rule{kind: byClient}, nil
	case name == "client":
		return Rule{kind: byClientWords, n: n}, nil
	case name == "client-chars" && n > 0:
		return Rule{kind: byClientChars, n: n}, nil
	case name == "address" && n == 0:
		return Rule{kind: byAddress, n: maxBits}, nil
	case name == "address" && n <= maxBits:
		return Rule{kind: byAddress, n: n}, nil
	}
	return Rule{}, errSyntax
}

// siteOfMessage returns the name of a message's site, and reports whether it has one.
func (r Rule) siteOfMessage(m msglog.Message) (string, bool) {
	name := m.Client
	switch r.kind {
	case oneLink:
		return "", true
	case byTopic:
		name = r.levelsOf(m.Topic)
	case byClientWords:
		if words := word().FindAllStringIndex(name, r.n); len(words) == r.n {
			name = name[:words[r.n-1][1]]
		}
	case byClientChars:
		name = fmt.Sprintf("%.*s", r.n, name)
	}
	return name, name != ""
}

// levelsOf returns the rule's levels of a topic, or "" if it has too few. A leading slash does not count.
func (r Rule) levelsOf(topic string) string {
	separator := "/"
	if !strings.Contains(topic, separator) {
		separator = "." // NATS and AMQP use dots.
	}
	levels := strings.SplitN(strings.TrimPrefix(topic, "/"), separator, r.lastLevel+1)
	if len(levels) < r.lastLevel {
		return ""
	}
	return strings.Join(levels[r.n-1:r.lastLevel], separator)
}

// siteOfAddress returns the name of a client's site, and reports whether it has one.
func (r Rule) siteOfAddress(client netip.Addr) (string, bool) {
	if !client.IsValid() || client.IsUnspecified() || client.IsMulticast() {
		return "", false
	}
	bits := r.n
	if client.Is6() && bits <= 32 {
		bits = 64 // The length was meant for IPv4, and would put a provider's whole network on one link.
	}
	if bits >= client.BitLen() {
		return client.String(), true
	}
	return netip.PrefixFrom(client, bits).Masked().String(), true
}
