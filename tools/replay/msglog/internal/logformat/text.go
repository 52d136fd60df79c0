package logformat

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/usertext"
)

var errTooLong = fmt.Errorf("longer than %d MiB", MaxRecord>>20)

// A text reads a log as UTF-8 with line feeds, and counts its lines.
type text struct {
	in    *bufio.Reader
	line  int // line is the number of the line that the next byte belongs to.
	start int // start is the first line of the current record.
	utf16 bool
	notes notes
	names Names
}

func newText(r io.Reader) *text {
	t := &text{in: bufio.NewReaderSize(&stickyReader{r: r}, SampleSize), line: 1}
	wrap := func(tr transform.Transformer) {
		t.in = bufio.NewReaderSize(&stickyReader{r: transform.NewReader(t.in, tr)}, SampleSize)
	}
	switch head, _ := t.in.Peek(4); {
	case bytes.HasPrefix(head, []byte(usertext.BOM)):
		t.in.Discard(len(usertext.BOM))
	case usertext.IsUTF16(head), len(head) == 4 && head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		t.utf16 = true
		wrap(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder())
	case len(head) == 4 && head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0:
		t.utf16 = true
		wrap(unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder())
	}
	if sample := t.sample(); !bytes.Contains(sample, []byte("\n")) && bytes.Contains(sample, []byte("\r")) {
		wrap(carriageReturns{})
	}
	return t
}

// A stickyReader repeats its first error, which bufio.Reader.Peek would otherwise consume.
type stickyReader struct {
	r   io.Reader
	err error
}

func (s *stickyReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.r.Read(p)
	}
	return n, s.err
}

// carriageReturns converts the line endings of "CSV (Macintosh)".
type carriageReturns struct{ transform.NopResetter }

func (carriageReturns) Transform(dst, src []byte, atEOF bool) (int, int, error) {
	return transform.Nop.Transform(dst, bytes.ReplaceAll(src, []byte("\r"), []byte("\n")), atEOF)
}

// sample returns the start of the text. It is borrowed until the next read.
func (t *text) sample() []byte {
	b, _ := t.in.Peek(SampleSize)
	return b
}

// sampleLines returns the first lines of a sample, without one that may be cut off.
func sampleLines(sample []byte) []string {
	const most = 100
	lines := strings.SplitN(string(sample), "\n", most+1)
	if len(lines) > most || (len(lines) > 1 && len(sample) >= SampleSize/2) {
		lines = lines[:len(lines)-1]
	}
	for i := range lines {
		lines[i] = trimLine(lines[i])
	}
	return lines
}

// trimLine removes the line ending, and the byte order mark of a file that was appended.
func trimLine(line string) string {
	return strings.TrimPrefix(strings.TrimRight(line, "\r\n"), usertext.BOM)
}

func damaged(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return fmt.Errorf("the file is damaged: %w", err)
}

// readLine returns the next line without its ending, or io.EOF.
func (t *text) readLine() (string, error) {
	var whole strings.Builder
	for {
		part, err := t.in.ReadSlice('\n')
		whole.Write(part)
		switch {
		case whole.Len() > MaxRecord+len("\r\n"):
			return "", errTooLong
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && (err != io.EOF || whole.Len() == 0):
			return "", damaged(err)
		}
		t.line++
		if line := trimLine(whole.String()); len(line) <= MaxRecord {
			return line, nil
		}
		return "", errTooLong
	}
}

// timedOut is what mosquitto_sub -W prints to standard error when it ends.
const timedOut = "Timed out"

// fence surrounds a log that was copied from Markdown.
const fence = "```"

// commentLine requires a space after the marker, because a topic or a cell can begin with one.
var commentLine = lazyregexp.New(`^((#+|//)( |$)|` + fence + `\w*$)`)

// isFiller reports whether a line between records can be ignored.
func isFiller(line string) bool {
	return strings.TrimSpace(line) == "" || line == timedOut || commentLine().MatchString(line)
}

// startRecord returns the next line that has content, and makes it the start of a record.
func (t *text) startRecord() (string, error) {
	for {
		t.start = t.line
		line, err := t.readLine()
		if err != nil || !isFiller(line) {
			return line, err
		}
	}
}

// toUTF8 converts text that is not UTF-8 from the encoding that Western spreadsheets use.
func (t *text) toUTF8(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	t.notes.add("text that is not UTF-8 was read as Windows-1252")
	s, _ = charmap.Windows1252.NewDecoder().String(s) // Every byte has a mapping.
	return s
}

// codePages lists the usual encodings of a Windows console.
var codePages = []*charmap.Charmap{
	charmap.CodePage437, charmap.CodePage850, charmap.Windows1252, charmap.CodePage852, charmap.CodePage866,
}

// restore undoes the redirection of Windows PowerShell, which decodes a program's UTF-8 with
// the console's code page. Other text is very unlikely to be UTF-8 in such a code page.
func (t *text) restore(s string) string {
	if utf8.RuneCountInString(s) == len(s) {
		return s
	}
	for _, page := range codePages {
		if original, err := page.NewEncoder().String(s); err == nil && utf8.ValidString(original) {
			t.notes.add("UTF-8 text had been garbled by a Windows code page, as PowerShell's > does, and was restored")
			return original
		}
	}
	return s
}
