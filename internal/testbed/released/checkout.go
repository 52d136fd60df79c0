// Package released gives tests the source of earlier releases, from the repository's history.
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

// Checkout returns a directory with the files of a commit. The path is the same in every run, so
// that Go's build cache applies. The working directory must be inside the repository.
func Checkout(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "sheaf-compat", commit)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if err := extract(commit, dir); err != nil {
		t.Fatalf("%v\nThe test needs the full history. In a shallow clone, run: git fetch --unshallow", err)
	}
	return dir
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
