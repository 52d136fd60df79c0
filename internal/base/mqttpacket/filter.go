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

// Overlapping returns two of the filters that a topic can both match, or nil.
func Overlapping(filters []string) []string {
	for i, a := range filters {
		if k := slices.IndexFunc(filters[:i], func(b string) bool { return Overlap(a, b) }); k >= 0 {
			return []string{filters[k], a}
		}
	}
	return nil
}

// Overlap reports whether some topic matches both filters.
func Overlap(a, b string) bool {
	if strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") {
		return false
	}
	x, y := strings.Split(a, "/"), strings.Split(b, "/")
	for ; len(x) > 0 && len(y) > 0; x, y = x[1:], y[1:] {
		switch {
		case x[0] == "#", y[0] == "#":
			return true
		case x[0] != y[0] && x[0] != "+" && y[0] != "+":
			return false
		}
	}
	rest := append(x, y...)
	return len(rest) == 0 || rest[0] == "#"
}
