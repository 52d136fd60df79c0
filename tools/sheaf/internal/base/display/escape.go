package display

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Escape replaces every unprintable character, including line breaks, with a visible escape.
// Use it for a single field, such as a name, that must stay on its line. It is idempotent.
func Escape(s string) string { return escape(s, "") }

// OneLine joins the lines of a message with semicolons and escapes the result.
func OneLine(s string) string {
	return Escape(strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), "; "))
}

// escape escapes the unprintable characters that are not in keep. Characters that can appear
// literally in a JSON string get JSON's \u notation, so escaping never changes a JSON value.
func escape(s, keep string) string {
	var b strings.Builder
	b.Grow(len(s))
	for len(s) > 0 {
		r, n := utf8.DecodeRuneInString(s)
		invalid := r == utf8.RuneError && n == 1
		switch {
		case !invalid && (unicode.IsPrint(r) || strings.ContainsRune(keep, r)):
			b.WriteString(s[:n])
		case invalid || r < ' ':
			fmt.Fprintf(&b, `\x%02x`, s[0])
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		}
		s = s[n:]
	}
	return b.String()
}

// layout holds the control characters that ordinary output may contain.
const layout = "\n\t"

// A Writer escapes every unprintable character except newline and tab. All output of the command,
// including its log, passes through one, so no text from a user or a peer can control the terminal.
//
// A Writer keeps no state. A character that is split between two writes appears as escaped bytes.
type Writer struct {
	raw io.Writer
	// wraps is set by [Wrapped].
	wraps bool
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) Writer { return Writer{raw: w} }

// Wrapped returns a Writer that also fits sentences to the terminal, as [Hang] does. It leaves indented lines as they
// are, because they hold commands, configuration or tables. It holds nothing back, so a question appears at once, and
// each line must come in one write.
func Wrapped(w io.Writer) Writer { return Writer{raw: Raw(w), wraps: true} }

// Unwrapped undoes [Wrapped], for a log, for JSON, and for text that has been laid out.
func Unwrapped(w io.Writer) io.Writer {
	if escaping, ok := w.(Writer); ok {
		return NewWriter(escaping.raw)
	}
	return w
}

// Write escapes p and writes it with a single call to the underlying writer.
func (w Writer) Write(p []byte) (int, error) {
	text := escape(string(p), layout)
	if w.wraps {
		text = fitUnindented(text, Width(w.raw))
	}
	if _, err := io.WriteString(w.raw, text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw returns the writer underneath a [Writer], or w itself if it is not one. It is for code that
// draws on the terminal and escapes its own text.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(Writer); ok {
		return escaping.raw
	}
	return w
}
