package durable_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/durable/durabletest"
	_ "sheaf/internal/testbed/testenv"
)

func TestChangesSurviveAPowerFailure(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	path, read := filepath.Join(disk.Dir, "a/b/file"), durabletest.Content("a/b/file")
	disk.Check(func() error {
		return errors.Join(durable.MkdirAll(filepath.Dir(path), 0o755), durable.Create(path, []byte("one"), nil))
	}, read)
	disk.Check(func() error { return durable.Replace(path, []byte("two"), durable.Public) }, read)
	disk.Check(func() error { return durable.Remove(path) }, read)
	if left, _ := os.ReadDir(filepath.Dir(path)); len(left) > 0 {
		t.Errorf("%v is left over", left)
	}
}

// The other tests replace Sync. The system refuses to sync a pipe, which shows that it is asked.
func TestSyncReachesTheSystem(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if durable.Sync(r) == nil {
		t.Error("a pipe was synced")
	}
}

func TestModelForgetsWhatWasNotSynced(t *testing.T) {
	disk := durabletest.Watch(t, t.TempDir())
	path, read := filepath.Join(disk.Dir, "file"), durabletest.Content("file")
	missing := read(disk.Dir)
	if err := os.WriteFile(path, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	var states []string
	for _, dir := range disk.Crashes() {
		states = append(states, read(dir))
	}
	if want := []string{missing, "a file with: "}; !slices.Equal(states, want) {
		t.Errorf("got %q, want %q", states, want)
	}
	if err := durable.SyncParent(path); err != nil || read(disk.Crash()) != "a file with: " {
		t.Errorf("with only its name synced, the disk has %q (%v)", read(disk.Crash()), err)
	}
}

// withoutLinks is a directory on a file system such as FAT.
type withoutLinks struct{ *os.Root }

func (withoutLinks) Link(string, string) error { return errors.ErrUnsupported }

// racing is a directory in which a file appears just after it was found missing.
type racing struct{ durable.Dir }

func (racing) Lstat(string) (fs.FileInfo, error) { return nil, fs.ErrNotExist }

func TestCreateNeverOverwrites(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for name, dir := range map[string]durable.Dir{"plain": root, "race": racing{root}, "fat": racing{withoutLinks{root}}} {
		first, second := durable.CreateIn(dir, name, []byte("one"), nil), durable.CreateIn(dir, name, []byte("two"), nil)
		if b, _ := root.ReadFile(name); first != nil || !errors.Is(second, fs.ErrExist) || string(b) != "one" {
			t.Errorf("%s: %v, then %v, and the file holds %q", name, first, second, b)
		}
	}
}

func TestFailedSyncKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := durable.Create(path, []byte("one"), nil); err != nil {
		t.Fatal(err)
	}
	defer func(original func(*os.File) error) { durable.Sync = original }(durable.Sync)
	durable.Sync = func(*os.File) error { return syscall.EIO }
	err := durable.Replace(path, []byte("two"), nil)
	left, _ := os.ReadDir(filepath.Dir(path))
	if b, _ := os.ReadFile(path); !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), path) || string(b) != "one" || len(left) != 1 {
		t.Errorf("got %v, the content %q and the files %v", err, b, left)
	}
	if err := durable.Remove(path); !errors.Is(err, syscall.EIO) {
		t.Errorf("a removal that is not on the disk gives %v", err)
	}
}
