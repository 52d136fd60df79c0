// Package display formats numbers, tables and untrusted text for a terminal.
package display

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

// List formats a comma-separated list of values.
func List[T fmt.Stringer](values []T) string {
	text := make([]string, len(values))
	for i, v := range values {
		text[i] = v.String()
	}
	return strings.Join(text, ", ")
}

// OrDash returns s escaped, or a dash if s is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return Escape(s)
}

// Counts formats the non-zero counters as "name count", largest first.
func Counts(m map[string]uint64) string {
	keys := slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
	var parts []string
	for _, k := range keys {
		if m[k] > 0 {
			parts = append(parts, k+" "+Number(m[k]))
		}
	}
	if len(parts) == 0 {
		return "-"
	}
	return strings.Join(parts, ", ")
}

// OrList joins names with "or" before the last.
func OrList(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}

// columns returns the width of s on a terminal. East Asian characters and emoji take two columns,
// and combining marks take none (UAX #11, UAX #29).
func columns(s string) int { return uniseg.StringWidth(s) }

// Shorten limits s to n columns. It cuts the middle, because long topics tend to differ at the
// end.
func Shorten(s string, n int) string {
	if columns(s) <= n {
		return s
	}
	tail := n / 2
	return prefix(s, n-tail-1) + "…" + suffix(s, tail)
}

// prefix returns the longest prefix of s that fits in n columns.
func prefix(s string, n int) string {
	at := 0
	for g := uniseg.NewGraphemes(s); g.Next(); {
		n -= g.Width()
		if n < 0 {
			break
		}
		_, at = g.Positions()
	}
	return s[:at]
}

// suffix returns the longest suffix of s that fits in n columns.
func suffix(s string, n int) string {
	left := columns(s)
	for g := uniseg.NewGraphemes(s); left > n && g.Next(); {
		left -= g.Width()
		_, at := g.Positions()
		if left <= n {
			return s[at:]
		}
	}
	return s
}

// Reasons formats counters as "count reason", largest first.
func Reasons(m map[string]uint64) string {
	keys := slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
	for i, k := range keys {
		keys[i] = Number(m[k]) + " " + k
	}
	return strings.Join(keys, "; ")
}
