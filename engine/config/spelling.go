package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"sheaf/internal/base/quantity"
	"sheaf/internal/base/usertext"
)

// A form is the value of a field's "input" tag. It says which other spellings the key accepts. The
// decoder sees only the standard spelling, so fields keep plain types and are compared with ==.
type form string

const (
	formSize    form = "size"    // An integer may be written like "128 MiB".
	formRate    form = "rate"    // An integer may be written like "10 MB/s".
	formDay     form = "day"     // An integer may be written like "15th".
	formKeyword form = "keyword" // A string, or each string of a list, may have any letter case.
	formScheme  form = "scheme"  // The part before the first colon is a keyword.
	formOff     form = "off"     // The string is the keyword "off", or else is kept as it is.
)

// literal returns the TOML that replaces a string, or "" if the string needs no change.
func (f form) literal(s string) (string, error) {
	switch f {
	case formSize:
		n, err := quantity.ParseSize(s)
		return strconv.FormatInt(n, 10), err
	case formDay:
		n, err := quantity.ParseDay(s)
		return strconv.Itoa(n), err
	case formRate:
		n, err := quantity.ParseByteRate(s)
		return strconv.FormatInt(n, 10), err
	}
	standard := f.standard(s)
	// Go and TOML quote printable text alike. Other text is left for validation to report.
	if standard == s || strings.ContainsFunc(standard, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return "", nil
	}
	return strconv.Quote(standard), nil
}

// standard returns the standard spelling of a value that stays a string.
func (f form) standard(s string) string {
	switch {
	case f == formKeyword:
		return usertext.Keyword(s)
	case f == formScheme:
		return usertext.Scheme(s)
	case f == formOff && usertext.Keyword(s) == off:
		return off
	}
	return s
}

// An edit replaces the bytes of a file from start to end.
type edit struct {
	start, end int
	text       string
}

// appendEdited appends b[start:end] to dst, with the edits that lie in that range. The edits are
// sorted and do not overlap.
func appendEdited(dst, b []byte, start, end int, edits []edit) []byte {
	i, _ := slices.BinarySearchFunc(edits, start, func(e edit, at int) int { return cmp.Compare(e.start, at) })
	for ; i < len(edits) && edits[i].end <= end; i++ {
		dst = append(append(dst, b[start:edits[i].start]...), edits[i].text...)
		start = edits[i].end
	}
	return append(dst, b[start:end]...)
}
