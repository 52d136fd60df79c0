package configedit

import (
	"errors"
	"fmt"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// These functions edit any value, whether it is written under a header, with a dotted key or in an
// inline table. A path is a dotted name in lower case, such as "sites.split.window". An element of an
// array of tables has its index as a part, as in "peer.2.budget". Values are TOML. No comment is
// lost: those inside a value that goes away are moved to the lines above it.

// errLayout reports a table that is written in a way that cannot be edited.
var errLayout = errors.New("cannot edit this table as it is written; change it by hand")

var (
	hasIndex    = lazyregexp.New(`(^|\.)\d+(\.|$)`)
	endsInIndex = lazyregexp.New(`\.\d+$`)
)

// Has reports whether the text has a key or a header at the path or inside it.
func Has(text, path string) bool {
	l, err := parseLayout(text)
	return err == nil && l.lastIn(path) != nil
}

// IsEmpty reports whether the text has nothing inside a table.
func IsEmpty(text, table string) bool {
	l, err := parseLayout(text)
	return err == nil && l.last(func(e *entry) bool { return within(e.path, table) }) == nil
}

func (l *layout) lastIn(path string) *entry {
	return l.last(func(e *entry) bool { return e.path == path || within(e.path, path) })
}

// Set gives a key of a table a value. The key may be dotted, and the top level is the table "".
// A table that does not exist gets a header at the end of the text.
func Set(text, table, key, value string) (string, error) {
	text, err := AddTable(text, table)
	if err != nil {
		return "", err
	}
	l, err := parseLayout(text)
	if err != nil {
		return "", err
	}
	path := join(table, key)
	if e := l.find(path); e != nil && !e.isHeader() {
		return l.replace(e, span{e.value, e.to}, value), nil
	}
	return l.insert(path, value)
}

// AddTable adds an empty table, unless it exists.
func AddTable(text, table string) (string, error) {
	l, err := parseLayout(text)
	if err != nil || table == "" || l.defines(table) {
		return text, err
	}
	if c := l.container(table); (c != nil && c.inline) || hasIndex().MatchString(table) {
		return l.insert(table, "{}")
	}
	return l.appendSection(len(text), "["+table+"]"), nil
}

// defines reports whether a table has a header, or is defined by the keys of an enclosing one.
func (l *layout) defines(table string) bool {
	return l.find(table) != nil || l.last(func(e *entry) bool {
		return !e.isHeader() && within(e.path, table) && (e.parent == nil || within(table, e.parent.path))
	}) != nil
}

// AddElement appends a table to an array of tables. Each field has the form "key = value".
func AddElement(text, array string, fields ...string) (string, error) {
	l, err := parseLayout(text)
	if err != nil {
		return "", err
	}
	inline := "{ " + strings.Join(fields, ", ") + " }"
	first := l.find(array + ".0")
	c := l.container(array)
	switch e := l.find(array); {
	case first != nil && first.inline:
		end := l.last(func(o *entry) bool { return o.parent == e }).to
		return text[:end] + ", " + inline + text[end:], nil
	case e != nil && !e.isHeader() && text[e.value] == '[':
		return text[:e.value+1] + inline + text[e.value+1:], nil
	case e != nil:
		return "", fmt.Errorf("%s: %w", array, errLayout)
	case first != nil:
		return l.appendSection(l.lineEnd(l.lastIn(array).to), text[first.from:first.to], fields...), nil
	case c != nil && c.inline, hasIndex().MatchString(array):
		return l.insert(array, "["+inline+"]")
	}
	return l.appendSection(len(text), "[["+array+"]]", fields...), nil
}

// Unset removes a key, a table or an element with all that it contains. It does nothing if there is none.
func Unset(text, path string) (string, error) {
	for {
		l, err := parseLayout(text)
		if err != nil {
			return "", err
		}
		e := l.lastIn(path)
		if e == nil {
			return text, nil
		}
		text = l.remove(e)
		if e.path == path && endsInIndex().MatchString(path) { // The next element now has this index.
			return text, nil
		}
	}
}

// insert adds a key after the last one of its container.
func (l *layout) insert(path, value string) (string, error) {
	c := l.container(path)
	key := path
	if c != nil {
		key = path[len(c.path)+1:]
	}
	if hasIndex().MatchString(key) {
		return "", fmt.Errorf("%s: %w", path, errLayout)
	}
	line := key + " = " + value
	last := l.last(func(e *entry) bool { return e.parent == c && !e.isHeader() })
	switch inline := c != nil && c.inline; {
	case inline && last == nil:
		return l.text[:c.value+1] + line + l.text[c.value+1:], nil
	case inline:
		return l.text[:last.to] + ", " + line + l.text[last.to:], nil
	case last != nil:
		return l.insertLines(l.lineEnd(last.to), line), nil
	case c != nil:
		return l.insertLines(l.lineEnd(c.to), line), nil
	}
	return l.insertLines(0, line), nil
}

// appendSection inserts a header and its keys after a blank line.
func (l *layout) appendSection(at int, header string, fields ...string) string {
	return l.insertLines(at, append([]string{"", header}, fields...)...)
}

// insertLines inserts lines at the start of a line or at the end of the text.
func (l *layout) insertLines(at int, lines ...string) string {
	before := l.text[:at]
	newline := l.newline()
	if before != "" && !strings.HasSuffix(before, "\n") {
		before += newline
	}
	return before + strings.Join(lines, newline) + newline + l.text[at:]
}

// replace replaces a part of an entry, and moves the comments in that part above the entry's line.
func (l *layout) replace(e *entry, part span, with string) string {
	for e.isNested() {
		e = e.parent
	}
	line := min(l.lineStart(e.from), part.from)
	var comments strings.Builder
	for _, c := range l.comments {
		if part.from <= c.from && c.from < part.to {
			comments.WriteString(strings.TrimRight(l.text[c.from:c.to], "\r") + l.newline())
		}
	}
	return l.text[:line] + comments.String() + l.text[line:part.from] + with + l.text[part.to:]
}

// remove removes one entry. A comment at the end of its line stays.
func (l *layout) remove(e *entry) string {
	if e.isNested() {
		return l.replace(e, l.withComma(e), "")
	}
	line := span{l.lineStart(e.from), l.lineEnd(e.to)}
	if rest := strings.TrimLeft(l.text[e.to:line.to], " \t"); strings.HasPrefix(rest, "#") {
		return l.replace(e, line, rest)
	}
	blank := l.newline() + l.newline()
	after := l.text[line.to:]
	if e.isHeader() && strings.HasSuffix(l.text[:line.from], blank) &&
		(after == "" || strings.HasPrefix(after, l.newline())) {
		line.from -= len(l.newline())
	}
	return l.replace(e, line, "")
}

// withComma returns the span of a nested entry with the comma that separates it from a neighbour.
func (l *layout) withComma(e *entry) span {
	if at := commaAfter(l.text, e.to); at >= 0 {
		return span{e.from, len(l.text) - len(strings.TrimLeft(l.text[at+1:], " \t"))}
	}
	if before := l.last(func(o *entry) bool { return o.parent == e.parent && o.to <= e.from }); before != nil {
		return span{before.to, e.to}
	}
	return e.span
}
