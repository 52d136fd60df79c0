//go:build linux

package lab

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// RepositoryFile returns a file by its path from the root of the repository.
func RepositoryFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(RepositoryPath(path))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// RepositoryPath returns the absolute form of a path that is relative to the root of the repository.
func RepositoryPath(path string) string { return filepath.Join(repositoryRoot(), path) }

// repositoryRoot searches for go.mod, upwards from the working directory.
var repositoryRoot = sync.OnceValue(func() string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			panic("the end-to-end tests must run inside the repository")
		}
		dir = filepath.Dir(dir)
	}
})
