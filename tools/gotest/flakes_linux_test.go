package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestFlakesListsWhatFails(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	script, err := filepath.Abs("flakes.sh")
	if err != nil {
		t.Fatal(err)
	}
	module(t, map[string]string{"m_test.go": `package m; import ("os"; "testing")
func TestFine(t *testing.T) {}
func TestExits(t *testing.T) { os.Exit(3) }
func TestOnce(t *testing.T) { if os.Mkdir("mark", 0700) == nil { t.Error("by chance") } }`})
	for _, c := range []struct {
		runs, tests string
		passes      bool
		end         string
	}{
		{"1", "Fine", true, "0 of 1 runs have failed.\n"},
		{"2", "Fine|Once", false, "1 of 2 runs have failed.\n  m TestOnce: 1 of 2\n"},
		{"1", "Exits", false, "1 of 1 runs have failed.\n  m: 1 of 1\n"},
		{"0", "Fine", false, "expected 1 or more\n"},
	} {
		out, err := exec.Command(script, c.runs, "-vet=off", "-run", c.tests, ".").CombinedOutput()
		if (err == nil) != c.passes || !strings.HasSuffix(string(out), c.end) {
			t.Errorf("%s runs of %s: %v:\n%s", c.runs, c.tests, err, out)
		}
	}
}
