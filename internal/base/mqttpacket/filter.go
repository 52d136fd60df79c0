package mqttpacket

import (
	"slices"
	"strings"
)

// Covers reports whether a filter matches a topic, or every topic that another filter matches (section 4.7).
func Covers(filter, other string) bool {
	if strings.HasPrefix(other, "$") && !strings.HasPrefix(filter, "$") {
		return false
	}
	levels := strings.Split(other, "/")
	for level := range strings.SplitSeq(filter, "/") {
		switch {
		case level == "#":
			return true
		case len(levels) == 0, levels[0] == "#", level != "+" && level != levels[0]:
			return false
		}
		levels = levels[1:]
	}
	return len(levels) == 0
}

// AnyCovers reports whether [Covers] holds for one of the filters.
func AnyCovers(filters []string, other string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return Covers(filter, other) })
}
