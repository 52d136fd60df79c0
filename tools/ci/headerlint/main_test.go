package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for statement, want := range map[string]string{
		"if x > 0 {}":                               "",
		"if x := f(); x > 0 {}":                     "",
		"if x, err = f(); err != nil {}":            "",
		"if x, ok = m[k]; !ok || x > 0 {}":          "",
		"switch x, err = f(); { case err != nil: }": "",
		"switch err = f(); err {}":                  "",
		"switch err = f(); err.(type) {}":           "",
		"for x = 0; x < 3; x++ {}":                  "",

		"if x = f(); x > 0 {}":                    "a.go:4:4: move",
		"if x, err = f(); x > 0 {}":               "a.go:4:4: move",
		"if s.err = f(); s.err != nil {}":         "a.go:4:4: move",
		"if x++; x > 0 {}":                        "a.go:4:4: move",
		"if x += 2; x > 0 {}":                     "a.go:4:4: move",
		"if f(); err != nil {}":                   "a.go:4:4: move",
		"if a {} else if x = 1; b {}":             "a.go:4:17: move",
		"L: switch x = f(); x {}":                 "a.go:4:11: move",
		"switch x = f(); x.(type) {}":             "a.go:4:8: move",
		"switch err = f(); { default: use(err) }": "a.go:4:8: move",
		"if {": "missing condition",
	} {
		path := filepath.Join(t.TempDir(), "a.go")
		if err := os.WriteFile(path, []byte("//go:build never\npackage a\nfunc _() {\n"+statement+"\n}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if clean := check(&out, []string{path}); clean != (want == "") || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %v and %q, want %q", statement, clean, &out, want)
		}
	}
}
