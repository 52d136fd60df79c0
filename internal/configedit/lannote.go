package configedit

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

// lanNote matches the comment in which join records the LANs of a site's invitation, for doctor.
// It is not a key, because the gateway has no use for it and earlier releases would refuse the file.
var lanNote = regexp.MustCompile(`(?m)^# It was invited with the LANs \[([^]\n]*)\]\.`)

// LANNote returns the comment that records a site's LANs, without a line ending.
func LANNote(lans []netip.Prefix) string {
	return fmt.Sprintf("# It was invited with the LANs %v.", lans)
}

// UpdateLANNote replaces the LANs in the comment, if the text has one.
func UpdateLANNote(text string, lans []netip.Prefix) string {
	return lanNote.ReplaceAllLiteralString(text, LANNote(lans))
}

// ParseLANNote returns the LANs in the comment. ok is false if the text has no valid one.
func ParseLANNote(text string) (lans []netip.Prefix, ok bool) {
	m := lanNote.FindStringSubmatch(text)
	if m == nil {
		return nil, false
	}
	for word := range strings.FieldsSeq(strings.ReplaceAll(m[1], ",", " ")) {
		lan, err := netip.ParsePrefix(word)
		if err != nil {
			return nil, false
		}
		lans = append(lans, lan)
	}
	return lans, true
}
