package config

import (
	"cmp"
	"fmt"
	"iter"
	"reflect"
	"strings"
)

// What a file may hold, as the types and tags of Config say it, in the words of who writes one.

// keysOf returns the keys of a struct with their types, pointers taken off; of other types none.
func keysOf(t reflect.Type) iter.Seq2[string, reflect.Type] {
	return func(yield func(string, reflect.Type) bool) {
		if t.Kind() != reflect.Struct {
			return
		}
		for f := range t.Fields() {
			if f.Type.Kind() == reflect.Pointer {
				f.Type = f.Type.Elem()
			}
			if key := f.Tag.Get("toml"); key != "" && key != "-" && !yield(key, f.Type) {
				return
			}
		}
	}
}

// typeOfKey returns the type of a table's key, nil where it has no such key.
func typeOfKey(table reflect.Type, key string) reflect.Type {
	if table.Kind() == reflect.Map {
		return table.Elem()
	}
	for k, t := range keysOf(table) {
		if k == key {
			return t
		}
	}
	return nil
}

// isTable tells whether a type is written as a [table].
func isTable(t reflect.Type) bool {
	for range keysOf(t) {
		return true
	}
	return t.Kind() == reflect.Map
}

// isTables tells whether a type is written as an [[array of tables]].
func isTables(t reflect.Type) bool { return t.Kind() == reflect.Slice && isTable(t.Elem()) }

// expected says how a table or a key's value is written.
func (o *outline) expected() string {
	switch zero := reflect.Zero(o.typ); {
	case isTables(o.typ):
		return fmt.Sprintf("[[%s]], in double brackets, and its keys below", o.name)
	case isTable(o.typ):
		return fmt.Sprintf("[%s], in single brackets, and its keys below", o.name)
	case o.typ == reflect.TypeFor[Duration]():
		return `a duration like "5ms" or "2s"`
	case zero.Kind() == reflect.Bool:
		return "true or false, without quotes"
	case zero.CanInt():
		return "a whole number, without quotes or a unit"
	case zero.CanUint():
		return "a whole number from 0 on, without quotes"
	case zero.CanFloat():
		return "a number, without quotes"
	case zero.Kind() == reflect.Slice:
		return `a list of texts, like ["a", "b"]`
	}
	return "a text in quotes"
}

// suggest says what to do about a key that a table does not have; root is the whole file's.
func suggest(root, table reflect.Type, key string) string {
	var all []string
	nearest, least := "", min(3, len(key)) // up to two slips
	for k := range keysOf(table) {
		all = append(all, k)
		if d := editDistance(strings.ToLower(key), k); d < least {
			nearest, least = k, d
		}
	}
	if places := homes(root, "", "", key); len(places) > 0 && least > 1 {
		return "move it " + strings.Join(places, " or ")
	}
	if nearest != "" {
		return fmt.Sprintf("did you mean %s?", nearest)
	}
	return "expected one of " + strings.Join(all, ", ")
}

// homes says where a key may stand, in a table and those within it. The table's keys begin with
// prefix, and stand at place; both are empty for the whole file.
func homes(table reflect.Type, prefix, place, key string) (all []string) {
	for k, t := range keysOf(table) {
		switch name := prefix + k; {
		case k == key:
			all = append(all, cmp.Or(place, "above the first table"))
		case isTables(t):
			all = append(all, homes(t.Elem(), name+".", "below [["+name+"]]", key)...)
		default:
			all = append(all, homes(t, name+".", "below ["+name+"]", key)...)
		}
	}
	return all
}

// editDistance returns how many bytes have to be added, removed or replaced to make b of a
// (Levenshtein).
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
