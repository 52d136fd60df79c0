//go:build unix

package ci

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestModlint(t *testing.T) {
	const (
		direct   = "\texample.com/a v1.0.0 // This is a remark.\n"
		indirect = "\texample.com/b v1.0.0 // indirect\n"
		tools    = "tool (\n\texample.com/a/tool\n)\n"
	)
	block := func(lines string) string { return "require (\n" + lines + ")\n\n" }
	script, err := filepath.Abs("modlint.sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, mod, want string }{
		{"two blocks", block(direct) + block(indirect) + tools, ""},
		{"three blocks", block(direct) + block(indirect) + block(indirect), "expected only two"},
		{"a single line", block(direct) + "require example.com/c v1.0.0\n", "expected only two"},
		{"direct in the second", block(direct) + block(indirect+direct), "example.com/a is direct"},
		{"indirect in the first", block(direct+indirect) + block(indirect), "example.com/b is indirect"},
	} {
		dir := t.TempDir()
		write(t, dir, "go.mod", "module m\n\n"+c.mod)
		lint := func(goCommand string) ([]byte, error) {
			cmd := exec.Command("env", "GO="+goCommand, script)
			cmd.Dir = dir
			return cmd.CombinedOutput()
		}
		if out, err := lint("true"); !strings.Contains(string(out), c.want) || (err == nil) != (c.want == "") {
			t.Errorf("%s: the script printed %q and ended with %v, want the complaint %q", c.name, out, err, c.want)
		}
		if _, err := lint("false"); err == nil {
			t.Errorf("%s: the script succeeded although go mod tidy -diff failed", c.name)
		}
	}
}
