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
}

var joinNote = regexp.MustCompile(`(?m)^# For "sheaf doctor" \(version 1\): it was invited with the LANs \[(.*?)\] and the brokers \[(.*)\]\.`)

// String returns the comment, without a line ending.
func (n JoinNote) String() string {
	return fmt.Sprintf(`# For "sheaf doctor" (version 1): it was invited with the LANs %v and the brokers %v.`, n.LANs, n.Brokers)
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
	return JoinNote{lans, brokers}, lansValid && brokersValid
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
