//go:build unix

package durable

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestWritesDeleteOnlyAbandonedFiles(t *testing.T) {
	dir := t.TempDir()
	files := []struct {
		name, text string
		age        time.Duration
		stays      bool
	}{
		{temporaryPrefix + rand.Text(), "killed", 0, false},
		{temporaryPrefix + rand.Text(), "", abandonedAfter, false},
		{temporaryPrefix + rand.Text(), "", -2 * abandonedAfter, false},
		{temporaryPrefix + rand.Text(), "", abandonedAfter / 2, true},
		{temporaryPrefix + "notes", "a user's", abandonedAfter, true},
	}
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		if err := os.WriteFile(path, []byte(f.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-f.age)); err != nil {
			t.Fatal(err)
		}
	}
	if err := Create(filepath.Join(dir, "file"), nil, nil); err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if _, err := os.Stat(filepath.Join(dir, f.name)); (err == nil) != f.stays {
			t.Errorf("%+v: Stat gives %v, want the file to stay: %v", f, err, f.stays)
		}
	}
}

func TestSweepSparesAWriteInProgress(t *testing.T) {
	dir := t.TempDir()
	err := ReplaceIf(filepath.Join(dir, "file"), []byte("text"), nil, func() error {
		Sweep(dir)
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

func TestSweptDirectoriesAreBounded(t *testing.T) {
	for i := range 2*maxSwept + 1 {
		sweepOnce(pathDir(fmt.Sprint(t.Name(), i, "/")))
		if n := len(swept.at); n > maxSwept {
			t.Fatalf("%d directories are remembered", n)
		}
	}
}
