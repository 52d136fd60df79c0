package configedit

import (
	"net/netip"
	"slices"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// JoinHeader is the first line of a configuration that join writes.
const JoinHeader = writtenByJoin + ". docs/reference/configuration.md describes every key."

const writtenByJoin = `# Written by "sheaf join"`

// IsWrittenByJoin reports whether the text of a configuration has the comment that join begins it with.
func IsWrittenByJoin(text string) bool { return strings.Contains(text, writtenByJoin) }

// A JoinNote is the part of [JoinFacts] that describes a site's invitation.
type JoinNote struct {
	LANs    []netip.Prefix   `json:"lans"`
	Brokers []netip.AddrPort `json:"brokers"`
	// Managed lists the brokers to which the hub makes the TLS connections.
	Managed []netip.AddrPort `json:"managed"`
}

// These expressions match the older form of the facts, as comments in the configuration.
var (
	joinNote = lazyregexp.New(`(?m)^# For "sheaf doctor" \(version 1\): it was invited with the LANs \[(.*?)\] and the brokers \[(.*)\]\.` +
		`(?:\r?\n# For "sheaf bridge" \(version 1\): the hub makes the TLS connections for \[(.*)\]\.)?(?:\r?\n)?`)
	nameNote   = lazyregexp.New(`# The hub calls this site (\S+)\.(?:\r?\n)?`)
	originNote = lazyregexp.New(`# Written by "sheaf join" for invitation (\w+) and key ([\w-]+)\.`)
)

// parseComments returns the facts in the comments of a configuration.
func parseComments(text string) (f JoinFacts) {
	if m := nameNote().FindStringSubmatch(text); m != nil {
		f.Name = m[1]
	}
	if m := originNote().FindStringSubmatch(text); m != nil {
		f.Invitation = m[1]
		f.Key = m[2]
	}
	if note, ok := ParseJoinNote(text); ok {
		f.Note = &note
	}
	return f
}

// DropStaleComments removes the older form of the facts from a configuration, unless it agrees with f.
func (f JoinFacts) DropStaleComments(text string) string {
	if parseComments(text).equal(f) {
		return text
	}
	text = originNote().ReplaceAllLiteralString(text, JoinHeader)
	text = nameNote().ReplaceAllLiteralString(text, "")
	return joinNote().ReplaceAllLiteralString(text, "")
}

func (f JoinFacts) equal(other JoinFacts) bool {
	a, b := f.Invited(), other.Invited()
	return f.Name == other.Name && f.Invitation == other.Invitation && f.Key == other.Key &&
		slices.Equal(a.LANs, b.LANs) && slices.Equal(a.Brokers, b.Brokers) && slices.Equal(a.Managed, b.Managed)
}

// ParseJoinNote finds the comment in a configuration. It reports false if there is no valid one.
func ParseJoinNote(text string) (JoinNote, bool) {
	m := joinNote().FindStringSubmatch(text)
	if m == nil {
		return JoinNote{}, false
	}
	lans, lansValid := parseWords(m[1], netip.ParsePrefix)
	brokers, brokersValid := parseWords(m[2], netip.ParseAddrPort)
	managed, managedValid := parseWords(m[3], netip.ParseAddrPort)
	return JoinNote{lans, brokers, managed}, lansValid && brokersValid && managedValid
}

// parseWords parses a list whose items are separated by spaces or commas.
func parseWords[T netip.Prefix | netip.AddrPort](list string, parse func(string) (T, error)) (items []T, ok bool) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		item, err := parse(word)
		if err != nil {
			return nil, false
		}
		items = append(items, item)
	}
	return items, true
}
