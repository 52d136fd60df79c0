// Package pcaptest finds and loads captures for tests. The captures in testdata are always
// present. Outside captures, of other projects and real brokers, are optional.
package pcaptest

import (
	"os"
	"path/filepath"
	"testing"
)

// Others returns the directory of the captures that are not in the repository. It is the environment variable
// CAPTURES, either absolute or relative to the repository root. Others skips the test if the variable is not set,
// or the directory is missing.
func Others(t testing.TB) string {
	t.Helper()
	path, missing := others(repoRoot(t), os.Getenv("CAPTURES"))
	if missing != "" {
		t.Skip(missing)
	}
	return path
}

// others resolves the capture directory name against root. If the directory does not exist, missing is the message
// for skipping the test.
func others(root, name string) (path, missing string) {
	if name == "" {
		return "", "needs the optional captures in pcap/pcaptest/outside.txt: make test CAPTURES=DIR"
	}
	path = name
	if !filepath.IsAbs(path) {
		path = filepath.Join(root, path)
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return "", "no captures of other projects at " + name + ": CAPTURES=folder names another place"
	}
	return path, ""
}

// Own returns the path of the repository's testdata directory.
func Own(t testing.TB) string {
	t.Helper()
	return filepath.Join(repoRoot(t), "testdata")
}

// repoRoot returns the root directory of the repository.
func repoRoot(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if filepath.Dir(dir) == dir {
			t.Fatal("no go.mod in any folder above")
		}
		dir = filepath.Dir(dir)
	}
}

// Recorded returns the paths of the recorded captures in testdata.
func Recorded(t testing.TB) []string {
	t.Helper()
	dir := filepath.Join(Own(t), "recorded")
	files, err := filepath.Glob(filepath.Join(dir, "*.pcap*.gz"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no captures in %s: %v", dir, err)
	}
	return files
}
