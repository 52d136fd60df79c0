package configedit

import (
	"fmt"
	"net/netip"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// A JoinNote is the part of [JoinFacts] that describes a site's invitation. In the configuration it is a comment,
// because earlier releases would refuse a table.
type JoinNote struct {
	LANs    []netip.Prefix   `json:"lans"`
	Brokers []netip.AddrPort `json:"brokers"`
	// Managed lists the brokers to which the hub makes the TLS connections. It has a line of its own, which
	// earlier releases ignore.
	Managed []netip.AddrPort `json:"managed"`
}

var (
	joinNote = lazyregexp.New(`(?m)^# For "sheaf doctor" \(version 1\): it was invited with the LANs \[(.*?)\] and the brokers \[(.*)\]\.` +
		`(?:\r?\n# For "sheaf bridge" \(version 1\): the hub makes the TLS connections for \[(.*)\]\.)?`)
	nameNote   = lazyregexp.New(`# The hub calls this site (\S+)\.`)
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

// Comments returns the facts as comments, without the last line ending.
func (f JoinFacts) Comments() string {
	return f.originComment() + "\n" + f.nameComment() + "\n" + f.Invited().String()
}

// UpdateComments replaces those of the comments that a configuration has.
func (f JoinFacts) UpdateComments(text string) string {
	text = originNote().ReplaceAllLiteralString(text, f.originComment())
	text = nameNote().ReplaceAllLiteralString(text, f.nameComment())
	return f.Invited().Update(text)
}

func (f JoinFacts) originComment() string {
	return fmt.Sprintf(`# Written by "sheaf join" for invitation %s and key %s.`, f.Invitation, f.Key)
}

func (f JoinFacts) nameComment() string { return "# The hub calls this site " + f.Name + "." }

// String returns the comment, without a line ending.
func (n JoinNote) String() string {
	text := fmt.Sprintf(`# For "sheaf doctor" (version 1): it was invited with the LANs %v and the brokers %v.`,
		n.LANs, n.Brokers)
	if len(n.Managed) > 0 {
		text += "\n" + fmt.Sprintf(`# For "sheaf bridge" (version 1): the hub makes the TLS connections for %v.`,
			n.Managed)
	}
	return text
}

// Update replaces the comment in a configuration, if that has one.
func (n JoinNote) Update(text string) string {
	return joinNote().ReplaceAllLiteralString(text, n.String())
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
