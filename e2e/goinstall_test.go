//go:build linux

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// After "go install", the demo's program is named "demo". sheaf must start it, but no other program of that name.
func TestDemoAfterGoInstall(t *testing.T) {
	lab.Require(t)
	dir := t.TempDir()
	install := func(from, name string) {
		if out, err := exec.Command("install", from, filepath.Join(dir, name)).CombinedOutput(); err != nil {
			t.Fatalf("installing a program: %v: %s", err, out)
		}
	}
	install(lab.Sheaf(t), "sheaf")
	for program, isDemo := range map[string]bool{lab.Demo(t): true, lab.Sheaf(t): false, "/bin/true": false} {
		install(program, "demo")
		demo := exec.Command(filepath.Join(dir, "sheaf"), "demo", "--for=1s", "--subscribers=1", "--publishers=1")
		demo.Env = append(os.Environ(), "PATH="+dir)
		out, err := demo.CombinedOutput()
		if isDemo && err != nil {
			t.Errorf("the demo has failed: %v\n%s", err, out)
		}
		if !isDemo && !strings.Contains(string(out), "sheaf-demo was not found") {
			t.Errorf("%s was taken for the demo: %v\n%s", program, err, out)
		}
	}
}
