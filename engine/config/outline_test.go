package config

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

var (
	hasLine = regexp.MustCompile(`^configuration: line [1-9]\d*[:,] [^\n]+$`)
	goWords = regexp.MustCompile(`engine\.|bill\.|struct|int64|\[\]string|TOML|toml:`)
)

// Every key there is, with values of every type: what does not fit is told by line and key, and
// never in Go's words.
func TestEveryKeyIsLocated(t *testing.T) {
	keys := 0
	var walk func(table reflect.Type, prefix, headers string)
	walk = func(table reflect.Type, prefix, headers string) {
		for key, typ := range keysOf(table) {
			keys++
			name, refused := prefix+key, 0
			for _, value := range []string{`"x"`, "5", "-5", "1.5", "true", "[5]", `["x"]`, `[["x"]]`, "[{}]", "{}", "2026-01-01", "99999999999999999999"} {
				_, err := decode([]byte(headers+key+" = "+value+" # why\n"), new(Config))
				if err == nil {
					continue
				}
				refused++
				if want := fmt.Sprintf("line %d: %s = %s: ", strings.Count(headers, "\n")+1, name, value); !strings.HasPrefix(err.Error(), want) || goWords.MatchString(err.Error()) {
					t.Errorf("%v, want %s...", err, want)
				}
			}
			if refused == 0 {
				t.Errorf("%s takes anything", name)
			}
			if isTableArray(typ) {
				walk(typ.Elem(), name+".", headers+"[["+name+"]]\n")
			} else {
				walk(typ, name+".", headers+"["+name+"]\n")
			}
		}
	}
	walk(reflect.TypeFor[Config](), "", "# a comment\r\n\n")
	if keys < 80 {
		t.Errorf("only %d keys", keys)
	}
}

// A file that is cut short anywhere, or lacks any one byte, is in order or has a line that is not.
func TestDamagedFilesAreLocated(t *testing.T) {
	text := good(t) + "rate = { packets = 5, 'burst' = '1s' }\n" + guestTables
	for i := range len(text) {
		for _, damaged := range []string{text[:i], text[:i] + text[i+1:]} {
			if _, err := Parse([]byte(damaged)); err != nil && (!hasLine.MatchString(err.Error()) || goWords.MatchString(err.Error())) {
				t.Fatalf("%v, of\n%s", err, damaged)
			}
		}
	}
}
