//go:build linux

package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// A programBuild is one build of a program in tools. It is made once for all tests, unless a variable names it.
type programBuild struct {
	name, variable, tags string

	once      sync.Once
	dir, path string
	err       error
}

var (
	fullProgram = programBuild{name: "sheaf", variable: "E2E_SHEAF"}
	slimProgram = programBuild{name: "sheaf", variable: "E2E_SHEAF_SLIM", tags: "slim"}
	demoProgram = programBuild{name: "demo", variable: "E2E_SHEAF_DEMO"}
)

// Sheaf returns the path of the program.
func Sheaf(t *testing.T) string { return fullProgram.get(t) }

// SlimSheaf returns the path of the slim build.
func SlimSheaf(t *testing.T) string { return slimProgram.get(t) }

// Demo returns the path of the program that is installed as sheaf-demo.
func Demo(t *testing.T) string { return demoProgram.get(t) }

func (b *programBuild) get(t *testing.T) string {
	b.once.Do(func() { b.err = b.build() })
	if b.err != nil {
		t.Fatal(b.err)
	}
	return b.path
}

func (b *programBuild) build() (err error) {
	b.path = os.Getenv(b.variable)
	if b.path != "" {
		return nil
	}
	b.dir, err = os.MkdirTemp("", NamePrefix+"bin")
	if err != nil {
		return err
	}
	if err := os.Chmod(b.dir, 0o755); err != nil { // Some gateways are not root.
		return err
	}
	b.path = filepath.Join(b.dir, b.name)
	// Unlike "go build", "go run" keeps the program in the build cache, so the test packages share one link.
	_, err = Download(exec.Command("go", "run", "-tags="+b.tags, "-exec",
		"install -m 755 -t '"+b.dir+"'", "sheaf/tools/"+b.name))
	return err
}

// removePrograms removes the builds that the tests have made.
func removePrograms() {
	os.RemoveAll(fullProgram.dir)
	os.RemoveAll(slimProgram.dir)
	os.RemoveAll(demoProgram.dir)
}
