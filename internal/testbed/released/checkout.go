// Package released gives tests the source of the last release, from the repository's history.
package released

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Commit and Version name the last release. It is the only one that tests build.
const Commit, Version = "d6fe89c4", "0.15.0"

// Checkout returns a directory with the files of the last release. The path is the same in every run, so
// that Go's build cache applies. The working directory must be inside the repository.
func Checkout(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "sheaf-compat", Commit)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if err := extract(Commit, dir); err != nil {
		t.Fatalf("%v\nThe test needs the full history. In a shallow clone, run: git fetch --unshallow", err)
	}
	return dir
}

// packagesGo selects the Go release with which the packages of the last release were built.
const packagesGo = "GOTOOLCHAIN=go1.27.5"

// Toolchain returns the environment variable that selects the Go release for that release's source.
// It selects the installed Go if that of the packages cannot be had. download runs a command that may need the network.
func Toolchain(t *testing.T, download func(*exec.Cmd) error) string {
	t.Helper()
	probe := exec.Command("go", "version")
	probe.Dir = t.TempDir() // This module's go.mod would refuse an older Go.
	probe.Env = append(os.Environ(), packagesGo)
	if err := download(probe); err != nil {
		t.Logf("using the installed Go, because %s fails: %v", packagesGo, err)
		return "GOTOOLCHAIN=local"
	}
	return packagesGo
}

// extract creates dir with all files of a commit, or not at all.
func extract(commit, dir string) error {
	partial := dir + "." + rand.Text()
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(partial)
	const script = `git -C "$(git rev-parse --show-toplevel)" archive "$0" | tar -C "$1" -x`
	if out, err := exec.Command("bash", "-o", "pipefail", "-c", script, commit, partial).CombinedOutput(); err != nil {
		return fmt.Errorf("extracting %s: %w: %s", commit, err, out)
	}
	err := os.Rename(partial, dir)
	if errors.Is(err, fs.ErrExist) { // Another test has been faster.
		return nil
	}
	return err
}
