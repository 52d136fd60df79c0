package configedit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"
)

// Lists are edited in the text, because go-toml loses comments when it encodes a document. Its
// "unstable" parser gives the position of each value; go.mod pins the version of that API.

// A Table identifies a table by its name and, in an array of tables, by its index. The zero value
// is the top level of a file.
type Table struct {
	Name  string
	Index int
}

// PeerTable returns the i-th [[peer]] table.
func PeerTable(i int) Table { return Table{"peer", i} }

// SetStrings replaces the value of a key, which must be a string or an array of strings. There must
// be at least one new string. It reports whether it found the key.
func SetStrings(text string, in Table, key string, values ...string) (string, bool) {
	found, ok := findList(text, in, key)
	for ok && len(found.items) > 1 {
		text = found.without(text, len(found.items)-1)
		found, ok = findList(text, in, key)
	}
	if !ok {
		return "", false
	}
	only := found.items[0]
	return AddStrings(text[:only.from]+strconv.Quote(values[0])+text[only.to:], in, key, values[1:]...)
}

// AddStrings is like [SetStrings], but appends to the value.
func AddStrings(text string, in Table, key string, values ...string) (string, bool) {
	for _, value := range values {
		found, ok := findList(text, in, key)
		if !ok {
			return "", false
		}
		text = found.with(text, value)
	}
	return text, true
}

// EditStrings removes the strings that isUnwanted selects from an array, which may be empty, and appends others.
// It reports whether it found the array.
func EditStrings(text string, in Table, key string, isUnwanted func(string) bool, added ...string) (string, bool) {
	for {
		found, ok := findAnyList(text, in, key)
		unwanted := slices.IndexFunc(found.items, func(it item) bool { return isUnwanted(it.value) })
		switch {
		case !ok || !found.array:
			return "", false
		case unwanted >= 0:
			text = found.without(text, unwanted)
		case len(found.items) == 0 && len(added) > 0:
			at := found.keyEnd + strings.IndexByte(text[found.keyEnd:], '[') + 1
			return AddStrings(text[:at]+strconv.Quote(added[0])+text[at:], in, key, added[1:]...)
		default:
			return AddStrings(text, in, key, added...)
		}
	}
}

// A list holds the position of a value that is one string or an array of strings.
type list struct {
	items  []item
	array  bool // array is false for a single string without brackets.
	keyEnd int  // keyEnd is the offset behind the key.
}

// An item is a TOML string and its byte range, including the quotes.
type item struct {
	value    string
	from, to int
}

// with returns the text with a string appended to the list.
func (a list) with(text string, value string) string {
	last := a.items[len(a.items)-1]
	if !a.array {
		return text[:last.from] + "[" + text[last.from:last.to] + fmt.Sprintf(", %q]", value) + text[last.to:]
	}
	return text[:last.to] + fmt.Sprintf(", %q", value) + text[last.to:]
}

// without removes the item at an index and one adjacent comma. A comment before the last item is
// kept with its comma, because TOML allows a trailing comma.
func (a list) without(text string, at int) string {
	it := a.items[at]
	if at > 0 && at == len(a.items)-1 {
		before := a.items[at-1].to
		if gap := text[before:it.from]; strings.Trim(gap, ", \t\r\n") == "" {
			return text[:before] + text[it.to:]
		}
	}
	between := ""
	behind := text[it.to:]
	if at := commaAfter(text, it.to); at >= 0 {
		between = text[it.to:at]
		behind = strings.TrimLeft(text[at+1:], " \t")
	}
	return text[:it.from] + strings.TrimLeft(between, " \t") + behind
}

// commaAfter returns the offset of the next comma, skipping white space and comments, or -1.
func commaAfter(text string, at int) int {
	for ; at < len(text); at++ {
		switch text[at] {
		case ' ', '\t', '\r', '\n':
		case '#':
			end := strings.IndexByte(text[at:], '\n')
			if end < 0 {
				return -1
			}
			at += end
		case ',':
			return at
		default:
			return -1
		}
	}
	return -1
}

// findList is like findAnyList, but finds no empty array.
func findList(text string, in Table, key string) (list, bool) {
	found, ok := findAnyList(text, in, key)
	return found, ok && len(found.items) > 0
}

// findAnyList finds the value of a key in a standard table, or in an array of inline tables.
func findAnyList(text string, in Table, key string) (found list, ok bool) {
	var p unstable.Parser
	p.Reset([]byte(text))
	tables := 0
	here := in == Table{}
	// root is true before the first table.
	root := true
	for p.NextExpression() {
		e := p.Expression()
		switch {
		case e.Kind != unstable.KeyValue && in.Name != "" && isKey(e, in.Name):
			here = tables == in.Index
			root = false
			tables++
		case e.Kind == unstable.Table || e.Kind == unstable.ArrayTable:
			here = false
			root = false
		case here && isKey(e, key):
			return listAt(e)
		case root && isKey(e, in.Name) && e.Value().Kind == unstable.Array:
			return findInline(e.Value(), in.Index, key)
		}
	}
	return list{}, false
}

// findInline finds the value of a key in the i-th element of an array of inline tables.
func findInline(tables *unstable.Node, i int, key string) (found list, ok bool) {
	n := 0
	for it := tables.Children(); it.Next(); n++ {
		for fields := it.Node().Children(); n == i && fields.Next(); {
			if isKey(fields.Node(), key) {
				return listAt(fields.Node())
			}
		}
	}
	return list{}, false
}

// isKey reports whether a table or value has this undotted key. Keys are case-insensitive.
func isKey(n *unstable.Node, name string) bool {
	if n.Kind != unstable.KeyValue && n.Kind != unstable.ArrayTable && n.Kind != unstable.Table {
		return false
	}
	key := n.Key()
	return key.Next() && strings.EqualFold(string(key.Node().Data), name) && key.IsLast()
}

// listAt returns the positions of the strings in the value of a key. ok is false if the value has another type.
func listAt(pair *unstable.Node) (a list, ok bool) {
	for key := pair.Key(); key.Next(); {
		a.keyEnd = int(key.Node().Raw.Offset + key.Node().Raw.Length)
	}

	value := pair.Value()
	add := func(n *unstable.Node) bool {
		from := int(n.Raw.Offset)
		a.items = append(a.items, item{string(n.Data), from, from + int(n.Raw.Length)})
		return n.Kind == unstable.String
	}
	if value.Kind != unstable.Array {
		return a, add(value)
	}
	a.array = true
	for it := value.Children(); it.Next(); {
		if !add(it.Node()) {
			return a, false
		}
	}
	return a, true
}

// List formats validated values as a TOML array of strings.
func List[T any](values []T) string {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = strconv.Quote(fmt.Sprint(v))
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
