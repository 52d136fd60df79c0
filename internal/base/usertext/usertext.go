// Package usertext handles what editors, word processors and web pages do to text: byte-order
// marks, UTF-16, and characters that look like ASCII but are not.
package usertext

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"

	"sheaf/internal/base/boundedfile"
)

// BOM is the byte-order mark in UTF-8.
const BOM = "\ufeff"

// Decode returns the contents of a text file as UTF-8. It converts UTF-16 that has a byte-order
// mark, which Windows PowerShell writes. It removes the mark from the start of every line, since
// files may have been concatenated. Line numbers do not change. The result may alias b.
func Decode(b []byte) []byte {
	if order := utf16Order(b); order != nil && len(b)%2 == 0 {
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = order.Uint16(b[2*i:])
		}
		b = []byte(string(utf16.Decode(units)))
	}
	if bytes.Contains(b, []byte("\n"+BOM)) {
		b = bytes.ReplaceAll(b, []byte("\n"+BOM), []byte("\n"))
	}
	return bytes.TrimPrefix(b, []byte(BOM))
}

// ReadFile returns the decoded contents of a text file of at most limit bytes.
func ReadFile(path string, limit int64) ([]byte, error) {
	b, err := boundedfile.Read(path, limit)
	return Decode(b), err
}

// IsUTF16 reports whether b starts with the byte-order mark of UTF-16.
func IsUTF16(b []byte) bool { return utf16Order(b) != nil }

func utf16Order(b []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		return binary.BigEndian
	}
	return nil
}

// Keyword returns the standard spelling of a keyword: lower case, without surrounding space.
func Keyword(s string) string { return strings.ToLower(strings.TrimSpace(s)) }

// Scheme applies [Keyword] to the part before the first colon of an address such as UNIX:/run/A.
func Scheme(s string) string {
	if scheme, rest, ok := strings.Cut(s, ":"); ok {
		return Keyword(scheme) + ":" + rest
	}
	return s
}

// Lookalike names the first character of text that is invisible or easily mistaken for ASCII, and
// says what to type instead. It returns "" if there is none. It never quotes text, which may be secret.
func Lookalike(text string) string {
	for _, r := range text {
		var name, advice string
		switch {
		case r <= unicode.MaxASCII:
			continue
		case strings.ContainsRune("\u00a0\u2007\u202f", r):
			name = "a no-break space"
			advice = "delete it or type an ordinary space"
		case unicode.Is(unicode.Zs, r):
			name = "a typographic space"
			advice = "delete it or type an ordinary space"
		case unicode.Is(unicode.Quotation_Mark, r):
			name = "a typographic quote"
			advice = `type a straight quote (") instead`
		case unicode.Is(unicode.Dash, r):
			name = "a typographic dash"
			advice = "type - or -- instead"
		case string(r) == BOM:
			name = "a byte-order mark"
			advice = "delete it"
		case unicode.Is(unicode.Cf, r):
			name = "an invisible character"
			advice = "delete it"
		default:
			continue
		}
		return fmt.Sprintf("found %s (%U): %s", name, r, advice)
	}
	return ""
}

// Explain adds the [Lookalike] of text to an error about that text. It returns err itself if err
// is nil, if text has no such character, or if err already names it.
func Explain(err error, text string) error {
	if err == nil {
		return nil
	}
	if hint := Lookalike(text); hint != "" && !strings.Contains(err.Error(), hint) {
		return fmt.Errorf("%w; %s", err, hint)
	}
	return err
}
