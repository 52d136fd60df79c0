package pcaptest

import (
	_ "embed"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// catalog names the outside captures that the tests know, one per line. Tests go by this
// list and not by the folder's contents, so an added file fails nothing and a missing one
// is reported as a skip.
//
//go:embed outside.txt
var catalog string

// Outside returns the path of the named outside capture. It skips the test if the file is
// missing, so each capture should have a subtest of its own.
func Outside(t testing.TB, name string) string {
	t.Helper()
	file := filepath.Join(Others(t), name)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		t.Skipf("the outside capture %s is missing", name)
	}
	return file
}

// Names returns the known outside captures that match one of the patterns, or all of them
// if there is no pattern. The files may be missing: pass each name to [Outside].
func Names(t testing.TB, patterns ...string) []string {
	t.Helper()
	names := slices.DeleteFunc(strings.Fields(catalog), func(name string) bool {
		return len(patterns) > 0 && !slices.ContainsFunc(patterns, func(pattern string) bool {
			ok, err := path.Match(pattern, name)
			if err != nil {
				t.Fatalf("matching the pattern %q: %v", pattern, err)
			}
			return ok
		})
	})
	if len(names) == 0 {
		t.Fatalf("no known capture matches %q", patterns)
	}
	return names
}

// Present returns the paths of the captures that [Names] selects and that exist. If t can
// have subtests, each file that the folder lacks is reported as a skipped one. Without a folder, it returns nil.
func Present(t testing.TB, patterns ...string) (files []string) {
	t.Helper()
	dir, missing := others(repoRoot(t), os.Getenv("CAPTURES"))
	names := Names(t, patterns...)
	if missing != "" {
		return nil
	}
	for _, name := range names {
		file := filepath.Join(dir, name)
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			files = append(files, file)
		} else if parent, ok := t.(*testing.T); ok {
			parent.Run(name, func(t *testing.T) { Outside(t, name) })
		}
	}
	return files
}
