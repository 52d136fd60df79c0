package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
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
		wantFinding(t, "a.go", statement, want)
	}
}

func TestAssignmentsOfSeveralValues(t *testing.T) {
	for statement, want := range map[string]string{
		"a, b = b, a":     "",
		"a, b, c := f()":  "",
		"var a, b, c int": "",
		"var a, b = 1, 2": "",

		"a, b, c = 1, 2, 3":            "a.go:4:1: assign",
		"a, b, c, d := 1, 2, 3, 4":     "a.go:4:1: assign",
		"var a, b, c = 1, 2, 3":        "a.go:4:5: assign",
		"const a, b, c = 1, 2, 3":      "a.go:4:7: assign",
		"for a, b, c := 1, 2, 3; ; {}": "a.go:4:5: assign",
	} {
		wantFinding(t, "a.go", statement, want)
		wantFinding(t, "a_test.go", statement, "")
	}
}

// wantFinding checks a file with one statement. An empty want means that the file must be clean.
func wantFinding(t *testing.T, name, statement, want string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte("//go:build never\npackage a\nfunc _() {\n"+statement+"\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if clean := check(&out, []string{path}); clean != (want == "") || !strings.Contains(out.String(), want) {
		t.Errorf("%s: got %v and %q, want %q", statement, clean, &out, want)
	}
}
