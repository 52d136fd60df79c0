//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The summary of "make check-all" must not call a scan ok that has checked nothing.
func TestSummarySaysNotRun(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip(err)
	}
	var said strings.Builder
	if err := check("http://127.0.0.1:1", nil, &said); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"said": said.String(), "Makefile": "check: $(STEP)\nvuln:\n\t@cat said\ngood:\n\t@true\nbad:\n\t@cat said; false\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	script, _ := filepath.Abs("../steps.sh")
	for targets, want := range map[string]string{"vuln good": `not run +\d+ s  make check STEP=vuln\nok +\d+ s  make check STEP=good\n$`, "bad": `FAILED +\d+ s  make check STEP=bad\n$`} {
		cmd := exec.Command(script, targets)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if !regexp.MustCompile(want).Match(out) || (err != nil) != (targets == "bad") {
			t.Errorf("%s: the script ends with %v, want a failure only for bad, and a match for %q in:\n%s", targets, err, want, out)
		}
	}
}
