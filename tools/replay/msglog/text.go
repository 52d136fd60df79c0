package msglog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/transform"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/usertext"
)

var errTooLong = fmt.Errorf("longer than %d MiB", maxRecord>>20)

// A text reads a log with line feeds, and counts its lines. It converts no code page, because a file does not name
// its own.
type text struct {
	in    *bufio.Reader
	line  int // line is the number of the line that the next byte belongs to.
	start int // start is the first line of the current record.
	notes notes
	names Fields
	guess guess
}

func newText(r io.Reader) *text {
	t := &text{in: buffered(usertext.NewReader(r)), line: 1}
	if sample := t.sample(); !bytes.Contains(sample, []byte("\n")) && bytes.Contains(sample, []byte("\r")) {
		t.in = buffered(transform.NewReader(t.in, carriageReturns{}))
	}
	return t
}

func buffered(r io.Reader) *bufio.Reader {
	return bufio.NewReaderSize(&stickyReader{r: r}, SampleSize)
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
		case whole.Len() > maxRecord+len("\r\n"):
			return "", errTooLong
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && (err != io.EOF || whole.Len() == 0):
			return "", damaged(err)
		}
		t.line++
		if line := trimLine(whole.String()); len(line) <= maxRecord {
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

// name returns a copy of a topic or a client's name, so that it does not keep its whole line in memory.
//
// MQTT allows only UTF-8 there (MQTT 3.1.1 section 1.5.3), so each byte of other text becomes the character with that
// number. Different names stay different, and a Latin, Greek or Cyrillic letter gets the size that it has in UTF-8.
func (t *text) name(s string) string {
	if utf8.ValidString(s) {
		return strings.Clone(s)
	}
	t.notes.add("some topics or client names are not UTF-8, and may show wrong letters; save the log as UTF-8")

	var name []byte
	for _, b := range []byte(s) {
		name = utf8.AppendRune(name, rune(b))
	}
	return string(name)
}
