// Package usertext handles what editors, word processors and web pages do to text: byte-order
// marks, UTF-16, and characters that look like ASCII but are not.
package usertext

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/lazyregexp"
)

// BOM is the byte-order mark in UTF-8.
const BOM = "\ufeff"

// decoder converts UTF-16 that has a byte-order mark, and removes the mark of UTF-8. All other bytes stay as they are.
func decoder() transform.Transformer { return xunicode.BOMOverride(transform.Nop) }

// NewReader returns a reader of r's text. It converts UTF-16 that has a byte-order mark to UTF-8, and removes the
// mark from the start of the text.
func NewReader(r io.Reader) io.Reader { return transform.NewReader(r, decoder()) }

// Decode returns the contents of a text file as UTF-8. It converts UTF-16 that has a byte-order
// mark, which Windows PowerShell writes. It removes the mark from the start of every line, since
// files may have been concatenated. Line numbers do not change. The result may alias b.
func Decode(b []byte) []byte {
	if IsUTF16(b) { // Other text is not copied, so that a caller can erase a secret.
		b, _, _ = transform.Bytes(decoder(), b) // The decoder replaces what it cannot decode.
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
func IsUTF16(b []byte) bool {
	return bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff"))
}

var errUnmarked = errors.New("this looks like UTF-16 without a byte-order mark; save the file as UTF-8")

// wideASCII matches a first line that begins or ends with ASCII characters of two bytes each.
var wideASCII = lazyregexp.New(`^\x00?([\t-~]\x00){3}|^.*[\r-~]\x00\n\x00`)

// CheckMark returns an error if decoded text seems to be UTF-16 that lacks its byte-order mark.
func CheckMark(text []byte) error {
	const examined = 4 << 10
	if head := text[:min(len(text), examined)]; bytes.IndexByte(head, 0) >= 0 && wideASCII().Match(head) {
		return errUnmarked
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
