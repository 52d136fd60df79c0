package configedit

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

// A JoinNote is the comment in which join records a site's invitation, so that doctor knows what to
// check. It is not a table, because the gateway has no use for it and earlier releases would refuse the file.
type JoinNote struct {
	LANs    []netip.Prefix
	Brokers []netip.AddrPort
	// Managed lists the brokers to which the hub makes the TLS connections. It has a line of its own, which
	// earlier releases ignore.
	Managed []netip.AddrPort
}

var (
	joinNote = regexp.MustCompile(`(?m)^# For "sheaf doctor" \(version 1\): it was invited with the LANs \[(.*?)\] and the brokers \[(.*)\]\.` +
		`(?:\r?\n# For "sheaf bridge" \(version 1\): the hub makes the TLS connections for \[(.*)\]\.)?`)
	nameNote = regexp.MustCompile(`# The hub calls this site (\S+)\.`)
)

// NameNote returns the comment in which join records a site's name, without a line ending.
func NameNote(name string) string { return "# The hub calls this site " + name + "." }

// UpdateNameNote replaces that comment in a configuration, if that has one.
func UpdateNameNote(text, name string) string {
	return nameNote.ReplaceAllLiteralString(text, NameNote(name))
}

// ParseNameNote returns the name in that comment, or "".
func ParseNameNote(text string) string {
	if m := nameNote.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// String returns the comment, without a line ending.
func (n JoinNote) String() string {
	text := fmt.Sprintf(`# For "sheaf doctor" (version 1): it was invited with the LANs %v and the brokers %v.`, n.LANs, n.Brokers)
	if len(n.Managed) > 0 {
		text += "\n" + fmt.Sprintf(`# For "sheaf bridge" (version 1): the hub makes the TLS connections for %v.`, n.Managed)
	}
	return text
}

// Update replaces the comment in a configuration, if that has one.
func (n JoinNote) Update(text string) string {
	return joinNote.ReplaceAllLiteralString(text, n.String())
}

// ParseJoinNote finds the comment in a configuration. It reports false if there is no valid one.
func ParseJoinNote(text string) (JoinNote, bool) {
	m := joinNote.FindStringSubmatch(text)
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
