package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pelletier/go-toml/v2"

	"sheaf/internal/testbed/stored"
)

func TestStoredConfigurationsOpen(t *testing.T) {
	open := func(t *testing.T, f stored.Files) {
		c := parseStored(t, f.Text("sheaf.toml"))
		stored.Want(t, "the warnings", c.Warnings(), "[]")
	}
	openWithFiles := func(t *testing.T, f stored.Files) {
		open(t, f)
		c, err := Load(f.Path("sheaf.toml"))
		if err == nil {
			err = c.Inspect()
		}
		if err != nil {
			t.Error(err)
		}
	}
	stored.Each(t, "init/*", openWithFiles)
	stored.Each(t, "join/*", openWithFiles)
	stored.Each(t, "ports", open)
}

// Users copy the examples, and remove the # that directly precedes an optional key.
func TestStoredExamplesOpen(t *testing.T) {
	optionalKey := regexp.MustCompile(`(?m)^#(\S)`)
	stored.Each(t, "example/*", func(t *testing.T, f stored.Files) {
		parseStored(t, f.Text("*.toml"))
		parseStored(t, optionalKey.ReplaceAllString(f.Text("*.toml"), "$1"))
	})
}

func TestStoredPeerFilesOpen(t *testing.T) {
	open := func(t *testing.T, f stored.Files) {
		for _, path := range append(f.Paths("peers/*.toml"), f.Paths("plant.toml")...) {
			text := stored.Read(t, path)
			p, warnings, err := InspectPeerFile(strings.TrimSuffix(filepath.Base(path), ".toml"), []byte(text))
			if err != nil || len(warnings) > 0 {
				t.Fatalf("%s has the warnings %q and the error %v", path, warnings, err)
			}
			_, keys, _ := strings.Cut(text, "\n") // The first line has the format's version.
			wantStoredKeys(t, keys, p)
		}
	}
	stored.Each(t, "peers", open)
	stored.Each(t, "identities", open)
	stored.Each(t, "proofs", open)
}

func TestStoredPortFilesOpen(t *testing.T) {
	stored.Each(t, "ports", func(t *testing.T, f stored.Files) {
		for _, name := range []string{"ports/meter.toml", "ports/nic.toml"} {
			p, err := LoadPort(f.Path(name))
			if err != nil {
				t.Fatal(err)
			}
			wantStoredKeys(t, f.Text(name), p)
		}
	})
}

// parseStored parses a configuration, and checks that the result has the values of the text.
func parseStored(t *testing.T, text string) *Config {
	t.Helper()
	c, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	wantStoredKeys(t, text, c)
	return c
}

// wantStoredKeys checks that each key of a TOML text has reached the field that bears its name.
func wantStoredKeys(t *testing.T, text string, result any) {
	t.Helper()
	var keys map[string]any
	if err := toml.Unmarshal([]byte(text), &keys); err != nil {
		t.Fatal(err)
	}
	want, got := map[string]string{}, map[string]string{}
	flatten(want, "", reflect.ValueOf(keys))
	flatten(got, "", reflect.ValueOf(result))
	for key := range want {
		if normalValue(got[key]) != normalValue(want[key]) {
			t.Errorf("%s: got %q, want the stored %q", key, got[key], want[key])
		}
	}
}

// flatten adds each value below v by its path. A value and a list with only that value have the same path.
func flatten(values map[string]string, path string, v reflect.Value) {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch {
	case !v.IsValid():
	case v.Kind() == reflect.Map:
		for key, element := range v.Seq2() {
			flatten(values, fmt.Sprint(path, ".", key), element)
		}
	case v.Kind() == reflect.Slice && v.Len() == 1:
		flatten(values, path, v.Index(0))
	case v.Kind() == reflect.Slice:
		for i, element := range v.Seq2() {
			flatten(values, fmt.Sprintf("%s[%d]", path, i.Int()), element)
		}
	case v.Kind() == reflect.Struct && isTable(v.Type()):
		for field, value := range v.Fields() {
			if key := field.Tag.Get("toml"); key != "" {
				flatten(values, path+"."+key, value)
			} else if field.Anonymous {
				flatten(values, path, value)
			}
		}
	default:
		values[path] = fmt.Sprint(v)
	}
}

// meanings has the printed form of the stored values that differ from it.
var meanings = map[string]string{
	"5 MB/month": "{5000000}", "50 MB/month": "{50000000}", "500 MB/month": "{500000000}",
	"1 GB/month": "{1000000000}", "2 GB/month": "{2000000000}", "4 EUR/GB": "{EUR 4}", "9 EUR/GB": "{EUR 9}",
}

// defaultSuffix matches what a stored address may leave out: the length of a host's prefix, or the port of DNS.
var defaultSuffix = regexp.MustCompile(`(/32|/128|:53)$`)

// normalValue returns the same text for the spellings of one value.
func normalValue(text string) string {
	if d, err := time.ParseDuration(text); err == nil {
		return d.String()
	}
	return cmp.Or(meanings[text], defaultSuffix.ReplaceAllString(text, ""))
}

// A browser keeps the generated token, so the gateway must find it under the same name, and must not replace it.
func TestStoredPageToken(t *testing.T) {
	stored.Each(t, "page", func(t *testing.T, f stored.Files) {
		c := &Config{HTTP: "127.0.0.1:9477", stateDir: f.Dir, baseName: "sheaf"}
		c.HTTPTokenFile = c.PageTokenPath()
		token, err := c.PageToken()
		if err != nil {
			t.Fatal(err)
		}
		stored.Want(t, "the token", token, f.Text("*.page-token"))
	})
}
