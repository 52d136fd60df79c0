package compat

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/released"
)

// hangGuard bounds every wait for a gateway or a command.
const hangGuard = time.Minute

func requireOptIn(t *testing.T) {
	if os.Getenv("COMPAT") == "" {
		t.Skip("builds the last release; run: make check STEP=compat")
	}
}

// A build is a source tree and the sheaf program that was compiled from it.
type build struct {
	isReleased      bool // isReleased is false for the working tree.
	source, program string
	flags           []string // flags are passed to the go command.
	dropsRoot       bool     // dropsRoot makes the program run as ordinaryUser.
}

// compileRelease builds the last release.
func compileRelease(t *testing.T, flags ...string) *build {
	return compile(t, &build{isReleased: true, source: released.Checkout(t), flags: flags})
}

// compileTree builds the working tree.
func compileTree(t *testing.T) *build { return compile(t, &build{source: "../.."}) }

func compile(t *testing.T, b *build) *build {
	b.program = filepath.Join(t.TempDir(), "sheaf")
	b.goBuild(t, "-o", b.program, "./tools/sheaf")
	return b
}

// goBuild compiles a program. That of a release gets the Go release of its packages.
func (b *build) goBuild(t *testing.T, args ...string) {
	command := []string{"go", "build", "-buildvcs=false", "-ldflags=-s -w"}
	if b.isReleased {
		command = slices.Insert(command, 0, "env", released.Toolchain(t, (*exec.Cmd).Run))
	}
	_, err := run(t.Context(), b.source, command[0], slices.Concat(command[1:], b.flags, args)...)
	must(t, err)
}

// goList runs "go list" with the installed Go, so that all builds have the same types from the standard library.
func (b *build) goList(t *testing.T, args ...string) string {
	out, err := run(t.Context(), b.source, "go", slices.Concat([]string{"list", "-buildvcs=false"}, b.flags, args)...)
	must(t, err)
	return out
}

// ordinaryUser is the user and group ID of nobody.
const ordinaryUser = "65534"

// withoutRoot returns a build whose program runs as an ordinary user, even if root runs the tests.
func (b *build) withoutRoot(t *testing.T) *build {
	ordinary := *b
	ordinary.dropsRoot = os.Geteuid() == 0
	dir := t.TempDir()
	ordinary.program = filepath.Join(dir, "sheaf")
	must(t, os.WriteFile(ordinary.program, []byte(readFile(t, b.program)), 0o700))
	ordinary.own(t, dir)
	return &ordinary
}

// own gives a directory from [testing.T.TempDir] and its files to the user who runs the program.
func (b *build) own(t *testing.T, dir string) {
	if !b.dropsRoot {
		return
	}
	must(t, os.Chmod(filepath.Dir(dir), 0o711))
	_, err := run(t.Context(), "", "chown", "-R", ordinaryUser+":"+ordinaryUser, dir)
	must(t, err)
}

// commandLine returns the command that runs the build's program.
func (b *build) commandLine(args ...string) []string {
	var launcher []string
	if b.dropsRoot {
		launcher = []string{"setpriv", "--reuid", ordinaryUser, "--regid", ordinaryUser, "--clear-groups"}
	}
	return slices.Concat(launcher, []string{b.program}, args)
}

// sheaf runs the build's program and returns its standard output.
func (b *build) sheaf(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangGuard)
	defer cancel()
	command := b.commandLine(args...)
	return run(ctx, "", command[0], command[1:]...)
}

// keygen creates a key file and returns its fingerprint.
func (b *build) keygen(t *testing.T, path string) string {
	out, err := b.sheaf("keygen", path)
	must(t, err)
	return strings.TrimSpace(out)
}

func run(ctx context.Context, dir, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", filepath.Base(program), args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

// writeFile creates a file, with any missing directories, and returns its path.
func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
