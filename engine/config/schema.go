package config

import (
	"cmp"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"sync"

	"sheaf/engine/bill"
)

// A field describes one key of a table.
type field struct {
	key   string
	typ   reflect.Type // typ is the Go type of the value, without pointers.
	form  form
	index []int // index selects the field in its struct.
}

// schemas caches the result of fieldsOf by type, since a file may hold thousands of equal tables.
var schemas sync.Map

// fieldsOf returns the keys of a struct. Other types have none.
func fieldsOf(t reflect.Type) (all []field) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	if known, ok := schemas.Load(t); ok {
		return known.([]field)
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		if key := f.Tag.Get("toml"); key != "" && key != "-" {
			all = append(all, field{key, f.Type, form(f.Tag.Get("input")), f.Index})
		}
	}
	schemas.Store(t, all)
	return all
}

// keysOf yields the keys of a struct with their types.
func keysOf(t reflect.Type) iter.Seq2[string, reflect.Type] {
	return func(yield func(string, reflect.Type) bool) {
		for _, f := range fieldsOf(t) {
			if !yield(f.key, f.typ) {
				return
			}
		}
	}
}

// lookupKey finds a table's key in any letter case. The field's type is nil if the key is unknown.
func (o *outline) lookupKey(key string) field {
	if o.typ.Kind() == reflect.Map {
		return field{key: key, typ: o.typ.Elem(), form: o.form}
	}
	lower := strings.ToLower(key)
	for _, f := range fieldsOf(o.typ) {
		if f.key == lower {
			return f
		}
	}
	return field{key: key}
}

// isTable reports whether a type is written as a [table].
func isTable(t reflect.Type) bool { return t.Kind() == reflect.Map || len(fieldsOf(t)) > 0 }

// isTableArray reports whether a type is written as an [[array of tables]].
func isTableArray(t reflect.Type) bool { return t.Kind() == reflect.Slice && isTable(t.Elem()) }

// isQuantity reports whether the value is a size, a duration or a price.
func (o *outline) isQuantity() bool {
	switch o.typ {
	case reflect.TypeFor[Duration](), reflect.TypeFor[bill.Price](), reflect.TypeFor[bill.Budget]():
		return true
	}
	return o.form == formSize || o.form == formRate
}

// expected describes how the table or value must be written.
func (o *outline) expected() string {
	switch zero := reflect.Zero(o.typ); {
	case isTableArray(o.typ):
		return fmt.Sprintf("[[%s]], in double brackets, followed by its keys", o.name)
	case isTable(o.typ):
		return fmt.Sprintf("[%s], in single brackets, followed by its keys", o.name)
	case o.typ == reflect.TypeFor[Duration]():
		return `a duration like "5ms" or "2s"`
	case o.form == formSize, o.form == formRate:
		return `a whole number of bytes, or a size in quotes like "64 MiB"`
	case o.form == formDay:
		return `a day of the month, like 15 or "15th"`
	case zero.Kind() == reflect.Bool:
		return "true or false, without quotes"
	case zero.CanInt():
		return "a whole number, without quotes or a unit"
	case zero.CanUint():
		return "a non-negative whole number, without quotes"
	case zero.CanFloat():
		return "a number, without quotes"
	case zero.Kind() == reflect.Slice:
		return `a list of strings, like ["a", "b"]`
	}
	return "a string in quotes"
}

// suggest returns advice about a key that table lacks. The root type is that of the whole file.
func suggest(root, table reflect.Type, key string) string {
	var all []string
	nearest := ""
	// Up to two typing errors are tolerated.
	least := min(3, len(key))
	for k := range keysOf(table) {
		all = append(all, k)
		if len(key) >= len(k)+least {
			continue
		}
		if d := editDistance(strings.ToLower(key), k); d < least {
			nearest = k
			least = d
		}
	}
	if places := validPlaces(root, "", "", key); len(places) > 0 && least > 1 {
		return "move it " + strings.Join(places, " or ")
	}
	if nearest != "" {
		return fmt.Sprintf("did you mean %s?", nearest)
	}
	return "expected one of " + strings.Join(all, ", ")
}

// validPlaces lists the places where a key is valid, in table and the tables within it. The prefix and
// place arguments name table itself, and are empty for the whole file.
func validPlaces(table reflect.Type, prefix, place, key string) (all []string) {
	for k, t := range keysOf(table) {
		switch name := prefix + k; {
		case k == key:
			all = append(all, cmp.Or(place, "above the first table"))
		case isTableArray(t):
			all = append(all, validPlaces(t.Elem(), name+".", "below [["+name+"]]", key)...)
		default:
			all = append(all, validPlaces(t, name+".", "below ["+name+"]", key)...)
		}
	}
	return all
}

// editDistance returns the Levenshtein distance between two strings, in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
