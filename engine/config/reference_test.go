package config

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"sheaf/engine/aggregate"
)

// A referenceRow is the description of one key in docs/reference/configuration.md.
type referenceRow struct{ header, key, typ, def, example, reload string }

// config decodes a file that sets only this key, or only has its table if value is empty.
func (r referenceRow) config(t *testing.T, value string) *Config {
	t.Helper()
	text := r.header + "\n"
	if value != "" {
		text += r.key + " = " + strings.Trim(value, "`")
	}
	var c Config
	if _, err := decode([]byte(text), &c); err != nil {
		t.Fatal(err)
	}
	return &c
}

// readReference returns the documented keys by their dotted names.
func readReference(t *testing.T) map[string]referenceRow {
	page, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	rows, header := map[string]referenceRow{}, ""
	keys, _, _ := strings.Cut(string(page), "\n## Protocols\n")
	for line := range strings.Lines(keys) {
		if strings.HasPrefix(line, "## `") {
			header = strings.Trim(line, "# `\n")
		} else if c := strings.Split(line, " | "); len(c) == 6 && strings.HasPrefix(line, "| `") {
			key := strings.Trim(c[0], "| `")
			name := strings.TrimPrefix(strings.Trim(header, "[]")+"."+key, ".")
			rows[name] = referenceRow{header, key, c[1], c[2], c[3], c[4]}
		}
	}
	return rows
}

// collectKeys adds every key that holds a value, with the documentation's name for its type.
func collectKeys(keys map[string]string, table reflect.Type, prefix string) {
	byName := map[string]string{"Duration": "duration", "Prefixes": "prefixes", "Fingerprints": "string or list", "Resolvers": "string or list", "Targets": "string or list", "Strings": "string or list"}
	byKind := map[reflect.Kind]string{
		reflect.Bool: "boolean", reflect.Int: "integer", reflect.Int64: "integer", reflect.Uint32: "integer",
		reflect.Float64: "number", reflect.Slice: "list", reflect.Map: "table", reflect.Interface: "integer or string",
	}
	for _, f := range fieldsOf(table) {
		switch key, typ := f.key, f.typ; {
		case f.form == formSize, f.form == formRate:
			keys[prefix+key] = "size"
		case prefix+key == "peer.site": // It has the keys of [sites].
			keys[prefix+key] = "table"
		case isTableArray(typ):
			collectKeys(keys, typ.Elem(), prefix+key+".")
		case isTable(typ) && typ.Kind() != reflect.Map:
			collectKeys(keys, typ, prefix+key+".")
		default:
			keys[prefix+key] = cmp.Or(byName[typ.Name()], byKind[typ.Kind()], "string")
		}
	}
}

func TestReferenceListsEveryKey(t *testing.T) {
	rows, keys := readReference(t), map[string]string{}
	collectKeys(keys, reflect.TypeFor[Config](), "")
	for name, typ := range keys {
		if rows[name].typ != typ {
			t.Errorf("%s has type %q, but the reference says %q", name, typ, rows[name].typ)
		}
	}
	for name, row := range rows {
		unset, example := row.config(t, ""), row.config(t, row.example)
		if reflect.DeepEqual(unset, example) {
			t.Errorf("the example of %s changes nothing", name)
		}
		if restart := NeedRestart(unset, example) != nil; restart != (row.reload == "no") {
			t.Errorf("%s: needs a restart: %v, but the Reload column says %q", name, restart, row.reload)
		}
	}
}

// Writing a documented default must have the same effect as omitting the key.
func TestReferenceDefaults(t *testing.T) {
	effective := func(c *Config) string {
		c.Budget.Bytes = 1 // This turns the month file on.
		lane, err := Lane(c, nil)
		def := aggregate.Defaults()
		bytes, age := QueueLimits(c)
		return fmt.Sprintln(c.Times(), c.StallTime(), c.Repeat.Duration, c.MonthPath(), ControlPath(c), MTU(c), bytes, age,
			cmp.Or(lane.Quiet, def.Quiet), cmp.Or(lane.Compression, def.Compression), err,
			PeerRate(c, &Peer{}), c.TUN != nil && Refuses(c.TUN))
	}
	for name, row := range readReference(t) {
		if !strings.HasPrefix(row.def, "`") {
			continue
		}
		unset, written := row.config(t, ""), row.config(t, row.def)
		if got, want := effective(written), effective(unset); got != want {
			t.Errorf("%s = %s is not the default:\n got %swant %s", name, row.def, got, want)
		}
		if row.typ == "boolean" && reflect.DeepEqual(unset, written) != (row.def == "`false`") {
			t.Errorf("%s does not default to %s", name, row.def)
		}
	}
}
