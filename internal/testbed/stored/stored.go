// Package stored gives tests the files that each release has stored as a hub and as a site. Stored data must always
// open, so these files are never edited or deleted.
//
// The files are in testdata/SUBJECT/RELEASE. A subject is a group of files that belong together, such as the peer files
// and their record. It has a folder only for the first release that stored it in each form. The package that reads a
// subject tests it in its stored_test.go, with [Each]. The keys and tokens were made for these tests, and protect nothing.
//
// After a release, build its program from a checkout of its commit, and commit what this command adds to testdata:
//
//	internal/testbed/stored/record.sh VERSION PROGRAM CHECKOUT
//
// If the release stores a new kind of file, first let a scenario in scenarios.sh keep it, and give the subject a test.
package stored

import (
	"embed"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

//go:embed testdata
var testdata embed.FS

// Files is a copy of what one release has stored for one subject. Only its owner can read it.
type Files struct {
	Dir string
	t   *testing.T
}

// Each runs a test for every form of the subjects that match a pattern. The test runs in a synctest bubble
// whose clock shows when the files were recorded, so no invitation or certificate has expired.
func Each(t *testing.T, subjects string, test func(*testing.T, Files)) {
	t.Helper()
	dirs, _ := fs.Glob(testdata, "testdata/"+subjects+"/[0-9]*")
	if len(dirs) == 0 {
		t.Fatalf("no release has stored %s", subjects)
	}

	for _, dir := range dirs {
		t.Run(strings.TrimPrefix(dir, "testdata/"), func(t *testing.T) {
			when := recordedAt(t, path.Base(dir))
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(when))
				test(t, extract(t, dir))
			})
		})
	}
}

// recordedAt returns when record.sh has run a release.
func recordedAt(t *testing.T, release string) time.Time {
	t.Helper()
	list, _ := testdata.ReadFile("testdata/releases") // Without the list, no release is found.
	for line := range strings.Lines(string(list)) {
		if text, ok := strings.CutPrefix(line, release+" "); ok {
			when, err := time.Parse(time.RFC3339, strings.TrimSpace(text))
			if err != nil {
				t.Fatal(err)
			}
			return when
		}
	}
	t.Fatalf("the files of release %s have not been recorded: see the comment of package stored", release)
	return time.Time{}
}

// extract copies a folder of testdata. It sets the modes, because git does not keep them and sheaf refuses a readable key.
func extract(t *testing.T, dir string) Files {
	f := Files{Dir: t.TempDir(), t: t}
	err := fs.WalkDir(testdata, dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(f.Dir, strings.TrimPrefix(name, dir))
		if entry.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		text, err := testdata.ReadFile(name)
		if err != nil {
			return err
		}
		return os.WriteFile(target, text, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Paths returns the files that match a pattern. A release may have none of them.
func (f Files) Paths(pattern string) []string {
	f.t.Helper()
	names, err := fs.Glob(os.DirFS(f.Dir), pattern)
	if err != nil {
		f.t.Fatal(err)
	}
	for i, name := range names {
		names[i] = filepath.Join(f.Dir, name)
	}
	return names
}

// Has reports whether any file matches a pattern.
func (f Files) Has(pattern string) bool { return len(f.Paths(pattern)) > 0 }

// Path returns the only file that matches a pattern.
func (f Files) Path(pattern string) string {
	f.t.Helper()
	paths := f.Paths(pattern)
	if len(paths) != 1 {
		f.t.Fatalf("the files that match %s are %q, want one", pattern, paths)
	}
	return paths[0]
}

// Text returns the content of the only file that matches a pattern, without the white space around it.
func (f Files) Text(pattern string) string {
	f.t.Helper()
	return strings.TrimSpace(Read(f.t, f.Path(pattern)))
}

// Read returns the content of a file.
func Read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
