package config

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/usertext"
)

// An outline records where a table or key appears in a file, and what it contains.
type outline struct {
	line      int                 // line counts from 1.
	name      string              // name is the dotted path, such as peer.rate.
	spelling  string              // spelling is the key as it was first written, in any letter case.
	typ       reflect.Type        // typ is the Go type of the value, without pointers.
	form      form                // form selects the other spellings that the value may have.
	text      string              // text is the value, if that is a string.
	lookalike string              // lookalike is the first string in the value that has a misleading character.
	keys      map[string]*outline // keys holds the entries of a table.
	items     []*outline          // items holds the elements of an array of tables.
	sole      bool                // sole marks an array that is written as one ordinary table.
}

// A document is the outline of a whole file, with the warnings about it.
type document struct {
	outline
	warnings []string
}

// maxWarnings keeps a file with many peers from flooding the log. Further warnings are dropped.
const maxWarnings = 20

// warnAt adds a warning about a line, which is 0 if the configuration is not from a file.
func (d *document) warnAt(line int, format string, args ...any) {
	if len(d.warnings) < maxWarnings {
		d.warnings = append(d.warnings, atLine(line, fmt.Errorf(format, args...)).Error())
	}
}

// warnf adds a warning that starts with the table and key that it is about.
func (d *document) warnf(format string, args ...any) {
	if len(d.warnings) < maxWarnings {
		d.warnAt(d.subjectOf(fmt.Sprintf(format, args...)).line, format, args...)
	}
}

// subject matches one step at the start of a message: a table, a key, or the number or name of a
// table.
var subject = regexp.MustCompile(`^[\[\].: ]*(\w+|"(?:[^"\\]|\\.)*")`)

// subjectOf returns the key that a message such as `[[peer]] "plant-7": endpoint ...` is about. For a
// key that the file lacks, it returns the enclosing table.
func (o *outline) subjectOf(message string) *outline {
	if m := subject.FindStringSubmatch(message); m != nil {
		if next := o.find(m[1]); next != nil {
			return next.subjectOf(message[len(m[0]):])
		}
	}
	return o
}

// locate adds the line number to a validation error.
func (o *outline) locate(err error) error {
	o = o.subjectOf(err.Error())
	return atLine(o.line, usertext.Explain(err, o.lookalike))
}

// find returns a key of a table, or an element of an array of tables by its number (from 1) or
// quoted name. If names repeat, the last one wins. It returns nil if nothing matches.
func (o *outline) find(word string) *outline {
	name, err := strconv.Unquote(word)
	if err != nil {
		name = word
	}
	found := o.keys[name]
	for i, item := range o.items {
		if n := item.keys["name"]; word == strconv.Itoa(i+1) || (err == nil && n != nil && n.text == name) {
			found = item
		}
	}
	return found
}

// Locate adds the file name and line number to an error that starts with a key, as those of
// [Config.Inspect] do. The result wraps [ErrConfig].
func Locate(path string, err error) error {
	// A pipe cannot be read a second time. Without the text, the error is placed in line 1.
	var b []byte
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		b, _ = boundedfile.Read(path, MaxFileSize)
	}
	o, _ := decode(b, new(Config))
	return fmt.Errorf("%s: %w: %w", path, ErrConfig, o.locate(err))
}

func atLine(line int, err error) error {
	if line == 0 {
		return printable{err}
	}
	return fmt.Errorf("line %d: %w", line, printable{err})
}

// maxMessage is the length in bytes beyond which the middle of a message is left out.
const maxMessage = 1000

// printable makes an error that quotes a file safe for a terminal. It escapes control characters
// and bounds the length.
type printable struct{ err error }

func (p printable) Unwrap() error { return p.err }

func (p printable) Error() string {
	text := p.err.Error()
	if len(text) > maxMessage {
		text = text[:maxMessage/2] + "..." + text[len(text)-maxMessage/2:]
	}
	var b strings.Builder
	for _, r := range text {
		if strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
