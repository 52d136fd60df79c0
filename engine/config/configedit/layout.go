package configedit

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"sheaf/engine/config/tomlsize"
)

// A span is a range of bytes in a text.
type span struct{ from, to int }

// An entry is a table header, a key with its value, or an inline table in an array.
type entry struct {
	// path is the full dotted name in lower case. An element of an array has its index as a part.
	path string
	span
	// value is where the value starts. It is zero for a header.
	value int
	// parent is the header or inline table that the entry is written in, or nil at the top of the file.
	parent *entry
	// inline is set if the value is an inline table.
	inline bool
}

func (e *entry) isHeader() bool { return e.value == 0 }

// isNested reports whether the entry is part of another entry's value.
func (e *entry) isNested() bool { return e.parent != nil && !e.parent.isHeader() }

// A layout locates everything in a TOML text.
type layout struct {
	text     string
	entries  []*entry // entries is in the order of the text.
	comments []span
	// lengths has the number of [[tables]] so far, by the path of their array.
	lengths map[string]int
}

func parseLayout(text string) (*layout, error) {
	l := &layout{text: text, lengths: map[string]int{}}
	if err := tomlsize.Check([]byte(text)); err != nil {
		return l, err
	}

	p := unstable.Parser{KeepComments: true}
	p.Reset([]byte(text))
	var header *entry
	for p.NextExpression() {
		switch n := p.Expression(); n.Kind {
		case unstable.Table, unstable.ArrayTable:
			header = l.addHeader(n)
		case unstable.KeyValue:
			l.addKey(header, n)
		}
	}
	return l, p.Error()
}

func spanOf(n *unstable.Node) span {
	return span{int(n.Raw.Offset), int(n.Raw.Offset + n.Raw.Length)}
}

func (l *layout) addHeader(n *unstable.Node) *entry {
	e := new(entry)
	for parts := n.Key(); parts.Next(); {
		e.path = join(e.path, strings.ToLower(string(parts.Node().Data)))
		e.span = spanOf(parts.Node())
		if parts.IsLast() && n.Kind == unstable.ArrayTable {
			l.lengths[e.path]++
		}
		if length := l.lengths[e.path]; length > 0 {
			e.path = join(e.path, strconv.Itoa(length-1))
		}
	}
	e.from = l.lineStart(e.from)
	e.to += strings.IndexByte(l.text[e.to:], ']') + 1
	if n.Kind == unstable.ArrayTable {
		e.to++
	}
	l.entries = append(l.entries, e)
	return e
}

func (l *layout) addKey(parent *entry, n *unstable.Node) {
	e := &entry{span: spanOf(n), parent: parent}
	if parent != nil {
		e.path = parent.path
	}
	for parts := n.Key(); parts.Next(); {
		e.path = join(e.path, strings.ToLower(string(parts.Node().Data)))
		e.value = spanOf(parts.Node()).to
	}
	e.value = len(l.text) - len(strings.TrimLeft(l.text[e.value:], " \t="))
	l.entries = append(l.entries, e)
	l.addValue(e, n.Value())
}

// addValue adds what an inline table or an array contains.
func (l *layout) addValue(e *entry, value *unstable.Node) {
	e.inline = value.Kind == unstable.InlineTable
	index := 0
	for all := value.Children(); all.Next(); {
		switch n := all.Node(); n.Kind {
		case unstable.Comment:
			l.comments = append(l.comments, spanOf(n))
			l.addValue(new(entry), n) // Adjacent comments are the children of the first.
		case unstable.KeyValue:
			l.addKey(e, n)
		case unstable.InlineTable:
			l.addElement(&entry{path: join(e.path, strconv.Itoa(index)), parent: e}, n)
			index++
		}
	}
}

// addElement adds an inline table in an array. The parser reports only where it starts.
func (l *layout) addElement(e *entry, table *unstable.Node) {
	e.span = spanOf(table)
	e.value = e.from
	l.entries = append(l.entries, e)
	l.addValue(e, table)
	for all := table.Children(); all.Next(); {
		e.to = spanOf(all.Node()).to
	}
	for ; l.text[e.to] != '}'; e.to++ {
		if l.text[e.to] == '#' {
			e.to = l.lineEnd(e.to) - 1
		}
	}
	e.to++
}

func join(path, part string) string {
	if path == "" || part == "" {
		return path + part
	}
	return path + "." + part
}

// within reports whether path is inside the given table.
func within(path, table string) bool { return table == "" || strings.HasPrefix(path, table+".") }

// find returns the entry with a path, or nil.
func (l *layout) find(path string) *entry {
	return l.last(func(e *entry) bool { return e.path == path })
}

// last returns the last entry that matches, or nil.
func (l *layout) last(match func(*entry) bool) *entry {
	for _, e := range slices.Backward(l.entries) {
		if match(e) {
			return e
		}
	}
	return nil
}

// container returns the innermost header or inline table that encloses a path, or nil.
func (l *layout) container(path string) (found *entry) {
	for _, e := range l.entries {
		encloses := (e.isHeader() || e.inline) && within(path, e.path)
		if encloses && (found == nil || len(e.path) > len(found.path)) {
			found = e
		}
	}
	return found
}

func (l *layout) lineStart(at int) int { return strings.LastIndexByte(l.text[:at], '\n') + 1 }

// lineEnd returns the start of the next line, or the end of the text.
func (l *layout) lineEnd(at int) int {
	if i := strings.IndexByte(l.text[at:], '\n'); i >= 0 {
		return at + i + 1
	}
	return len(l.text)
}

// newline returns the line ending that the text uses.
func (l *layout) newline() string {
	if strings.Contains(l.text, "\r\n") {
		return "\r\n"
	}
	return "\n"
}
