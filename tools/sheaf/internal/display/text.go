// Package display formats numbers, tables and untrusted text for a terminal.
package display

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

// Addresses lists them.
func Addresses(all []netip.Addr) string {
	var text []string
	for _, a := range all {
		text = append(text, a.String())
	}
	return strings.Join(text, ", ")
}

// OrDash returns what is not empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return Escape(s)
}

// Counts writes counters, most first, without those that are zero.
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

// columns returns how many columns of a terminal a text takes: characters of East
// Asia and emoji take two, accents of their own none (UAX #11, UAX #29).
func columns(s string) int { return uniseg.StringWidth(s) }

// Shorten cuts the middle out of s where it takes more than n columns: long events
// tend to differ at their ends.
func Shorten(s string, n int) string {
	if columns(s) <= n {
		return s
	}
	tail := n / 2
	return prefix(s, n-tail-1) + "…" + suffix(s, tail)
}

// prefix returns as much of the beginning of s as takes at most n columns.
func prefix(s string, n int) string {
	at := 0
	for g := uniseg.NewGraphemes(s); g.Next(); {
		if n -= g.Width(); n < 0 {
			break
		}
		_, at = g.Positions()
	}
	return s[:at]
}

// suffix returns as much of the end of s as takes at most n columns.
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

// Reasons writes how many there were of each, most first.
func Reasons(m map[string]uint64) string {
	keys := slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
	for i, k := range keys {
		keys[i] = Number(m[k]) + " " + k
	}
	return strings.Join(keys, "; ")
}
