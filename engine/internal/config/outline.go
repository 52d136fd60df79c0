package config

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"sheaf/netstack/boundedfile"
)

// How a mistake in a file gets its line. A new key needs nothing here:
//
//  1. decode walks the file beside the struct that it is to fill, and finds keys that are
//     unknown, wrong brackets, and values that do not fit their field. It leaves an outline.
//  2. The checks see only the struct. Their errors begin with what they are about, as in
//     `[[peer]] "plant-7": endpoint = ...`, and locate follows that through the outline.

// An outline says where a table or a key stands, and all that is in it.
type outline struct {
	line  int                 // from 1
	name  string              // with those of the tables around it: peer.rate
	typ   reflect.Type        // what it is decoded into, never a pointer
	text  string              // its value, where that is a string
	keys  map[string]*outline // of a table
	items []*outline          // of an array of tables
}

// decode fills the struct that v points at from TOML. An error begins with its line.
func decode(b []byte, v any) (*outline, error) {
	root := &outline{line: 1, typ: reflect.TypeOf(v).Elem()}
	w := walker{root: root, line: 1}
	w.Reset(b)
	for table := root; w.NextExpression(); {
		var err error
		if n := w.Expression(); n.Kind == unstable.KeyValue {
			err = w.keyValue(table, n)
		} else {
			table, err = w.header(n)
		}
		if err != nil {
			return root, fmt.Errorf("line %d: %w", w.line, err)
		}
	}
	err := unmarshal(b, v)
	if e, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, column := e.Position()
		fix := `expected [table], or key = value with texts in "quotes" and lists like ["a", "b"]`
		if strings.Contains(e.Error(), "already") {
			fix = "write it once"
		}
		lines := bytes.Split(b, []byte("\n"))
		err = fmt.Errorf("line %d, column %d: %s: %w; %s", line, column, excerpt(lines[min(line, len(lines))-1]), plain(e), fix)
	}
	return root, err
}

func unmarshal(b []byte, v any) error {
	return toml.NewDecoder(bytes.NewReader(b)).DisallowUnknownFields().EnableUnmarshalerInterface().Decode(v)
}

// excerpt returns the beginning of a part of a file, in one line that a terminal can show.
func excerpt(b []byte) string {
	words := strings.FieldsFunc(string(b), func(r rune) bool { return r == ' ' || !strconv.IsPrint(r) })
	if s := []rune(strings.Join(words, " ")); len(s) > 60 {
		return string(s[:60]) + "..."
	}
	return strings.Join(words, " ")
}

// A walker makes the outline of a file.
type walker struct {
	unstable.Parser
	root         *outline
	line, offset int // where the last key ended
}

// descend follows the dotted key of n from a table, and adds what is new to the outline.
func (w *walker) descend(o *outline, n *unstable.Node) (*outline, error) {
	for parts := n.Key(); parts.Next(); {
		key, raw := string(parts.Node().Data), parts.Node().Raw
		end := int(raw.Offset + raw.Length)
		w.line, w.offset = w.line+bytes.Count(w.Data()[w.offset:end], []byte("\n")), end
		if len(o.items) > 0 {
			o = o.items[len(o.items)-1]
		}
		if !isTable(o.typ) {
			return nil, fmt.Errorf("%s: expected %s", o.name, o.expected())
		}
		if o.keys[key] == nil {
			name, typ := strings.TrimPrefix(o.name+"."+key, "."), typeOfKey(o.typ, key)
			if typ == nil {
				return nil, fmt.Errorf("unknown key %q: %s", name, suggest(w.root.typ, o.typ, key))
			}
			if o.keys == nil {
				o.keys = map[string]*outline{}
			}
			o.keys[key] = &outline{line: w.line, name: name, typ: typ}
		}
		o = o.keys[key]
	}
	return o, nil
}

// header returns the table that a [header] or a [[header]] begins.
func (w *walker) header(n *unstable.Node) (*outline, error) {
	switch o, err := w.descend(w.root, n); {
	case err != nil:
		return nil, err
	case n.Kind == unstable.Table && isTable(o.typ):
		return o, nil
	case n.Kind == unstable.ArrayTable && isTables(o.typ):
		return o.addItem(w.line), nil
	case isTable(o.typ) || isTables(o.typ):
		return nil, fmt.Errorf("%s: expected %s", o.name, o.expected())
	default:
		return nil, fmt.Errorf("%s is no table: expected no brackets, but = and %s", o.name, o.expected())
	}
}

func (o *outline) addItem(line int) *outline {
	item := &outline{line: line, name: o.name, typ: o.typ.Elem()}
	o.items = append(o.items, item)
	return item
}

// keyValue adds a key to a table, and tries whether its value fits.
func (w *walker) keyValue(table *outline, n *unstable.Node) error {
	o, err := w.descend(table, n)
	if err != nil {
		return err
	}
	assignment := w.Data()[w.offset : n.Raw.Offset+n.Raw.Length] // from the = on
	if err := w.inline(o, n.Value()); err != nil {
		return err
	}
	o.text = string(n.Value().Data)
	alone := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "V", Type: o.typ}}))
	if err = plain(unmarshal(append([]byte("V"), assignment...), alone.Interface())); err == nil {
		if n.Value().Kind != unstable.InlineTable || isTable(o.typ) {
			return nil
		}
	} else if !strings.HasPrefix(err.Error(), "cannot ") { // those of the decoder speak of Go's types
		return fmt.Errorf("%s %s: %w", o.name, excerpt(assignment), err)
	}
	return fmt.Errorf("%s %s: expected %s", o.name, excerpt(assignment), o.expected())
}

// inline adds the keys of a value that is a table in braces, or an array of them.
func (w *walker) inline(o *outline, value *unstable.Node) (err error) {
	for all := value.Children(); err == nil && all.Next(); {
		switch {
		case value.Kind == unstable.InlineTable && isTable(o.typ):
			err = w.keyValue(o, all.Node())
		case value.Kind == unstable.Array && isTables(o.typ):
			err = w.inline(o.addItem(o.line), all.Node())
		}
	}
	return err
}

// subject matches one step of what an error is about: a table, a key, or which of several tables.
var subject = regexp.MustCompile(`^[\[\].: ]*(\w+|"(?:[^"\\]|\\.)*")`)

// locate puts before an error of a check the line of what it begins with. For a key that is
// not written that is the line of its table.
func (o *outline) locate(err error) error {
	for rest := err.Error(); ; {
		m := subject.FindStringSubmatch(rest)
		if m == nil {
			break
		}
		rest = rest[len(m[0]):]
		next := o.find(m[1])
		if next == nil {
			break
		}
		o = next
	}
	return fmt.Errorf("line %d: %w", o.line, err)
}

// find returns a table's key, or one of several tables by its number from 1 or its name in
// quotes: the last of that name. It returns nil where there is none.
func (o *outline) find(word string) *outline {
	name, err := strconv.Unquote(word)
	if err != nil {
		name = word
	}
	found := o.keys[name]
	for i, item := range o.items {
		if n := item.keys["name"]; word == strconv.Itoa(i+1) || err == nil && n != nil && n.text == name {
			found = item
		}
	}
	return found
}

// Locate makes an [ErrConfig] with file and line of an error that begins with a key of the
// configuration file at path, as those of [Config.Inspect] do.
func Locate(path string, err error) error {
	b, _ := boundedfile.Read(path, MaxFileSize) // it was read a moment ago; at worst the line is the first
	o, _ := decode(b, new(Config))
	return fmt.Errorf("%s: %w: %w", path, ErrConfig, o.locate(err))
}
