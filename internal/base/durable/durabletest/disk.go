// Package durabletest models a disk that forgets unsynced writes when the power fails.
//
// The code under test works on real files. The model sees every call of [durable.Sync], and keeps
// the content of a file or the names in a directory as of its last sync.
package durabletest

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"sheaf/internal/base/durable"
)

// A Disk tracks what is durable below a directory.
type Disk struct {
	// Dir is the directory. What it held when [Watch] was called counts as synced.
	Dir string

	t      testing.TB
	mu     sync.Mutex
	root   *inode
	inodes []*inode
	images []image
}

// An inode is the synced state of a file or directory.
type inode struct {
	file    *os.File // It stays open, so that no other file gets the inode's number.
	info    fs.FileInfo
	content []byte
	entries map[string]*inode
}

// An image lists what a disk holds after a power failure, with parents before their children.
type image []imageFile

type imageFile struct {
	path    string
	mode    fs.FileMode
	content []byte
}

// Watch models the disk below dir until the test ends. The test must not be parallel.
func Watch(t testing.TB, dir string) *Disk {
	t.Helper()
	t.Setenv("SHEAF_DURABLETEST", dir) // This panics in a parallel test.
	d := &Disk{Dir: dir, t: t}
	d.root = d.inodeAt(dir)
	if d.root == nil {
		t.Fatalf("cannot open %s", dir)
	}
	d.discover(d.root)
	for _, n := range d.inodes {
		d.commit(n)
	}
	original := durable.Sync
	durable.Sync = d.sync
	t.Cleanup(func() {
		durable.Sync = original
		for _, n := range d.inodes {
			n.file.Close()
		}
	})
	return d
}

// Crash returns a new directory with what would survive a power failure now.
func (d *Disk) Crash() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.restore(d.root.image(".", func(n *inode) map[string]*inode { return n.entries }))
}

// Crashes returns a new directory for each state that a power failure could have left since the
// last call. It considers the moment before each sync and the present, both with the synced names
// and with all names, because a file system may store a name earlier than the file's content.
func (d *Disk) Crashes() (dirs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remember()
	for _, im := range d.images {
		dirs = append(dirs, d.restore(im))
	}
	d.images = nil
	return dirs
}

func (d *Disk) sync(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remember()
	if n := d.find(info); n != nil {
		d.commit(n)
	}
	return nil
}

// remember adds the images of a power failure at this moment. It also discovers all new files.
func (d *Disk) remember() {
	for _, im := range []image{
		d.root.image(".", func(n *inode) map[string]*inode { return n.entries }),
		d.root.image(".", d.list),
	} {
		if !slices.ContainsFunc(d.images, im.equal) {
			d.images = append(d.images, im)
		}
	}
}

func (d *Disk) discover(n *inode) {
	for _, child := range d.list(n) {
		d.discover(child)
	}
}

func (d *Disk) find(info fs.FileInfo) *inode {
	if i := slices.IndexFunc(d.inodes, func(n *inode) bool { return os.SameFile(n.info, info) }); i >= 0 {
		return d.inodes[i]
	}
	return nil
}

// inodeAt returns the inode of a regular file or a directory, and otherwise nil.
func (d *Disk) inodeAt(path string) *inode {
	info, err := os.Lstat(path)
	if err != nil || (!info.IsDir() && !info.Mode().IsRegular()) {
		return nil
	}
	if n := d.find(info); n != nil {
		return n
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	d.inodes = append(d.inodes, &inode{file: f, info: info})
	return d.inodes[len(d.inodes)-1]
}

// list returns the present entries of a directory. Directories are assumed not to be renamed.
func (d *Disk) list(n *inode) map[string]*inode {
	entries := map[string]*inode{}
	if !n.info.IsDir() {
		return entries
	}
	files, _ := os.ReadDir(n.file.Name()) // A removed directory has no entries.
	for _, f := range files {
		if child := d.inodeAt(filepath.Join(n.file.Name(), f.Name())); child != nil {
			entries[f.Name()] = child
		}
	}
	return entries
}

// commit makes the present state of an inode durable.
func (d *Disk) commit(n *inode) {
	info, err := n.file.Stat()
	if err == nil && !info.IsDir() {
		n.content = make([]byte, info.Size())
		_, err = n.file.ReadAt(n.content, 0)
	}
	if err != nil {
		d.t.Errorf("modelling a sync: %v", err)
		return
	}
	n.info, n.entries = info, d.list(n)
}

func (n *inode) image(path string, entries func(*inode) map[string]*inode) image {
	im := image{{path, n.info.Mode(), n.content}}
	children := entries(n)
	for _, name := range slices.Sorted(maps.Keys(children)) {
		im = append(im, children[name].image(filepath.Join(path, name), entries)...)
	}
	return im
}

func (im image) equal(other image) bool {
	return slices.EqualFunc(im, other, func(a, b imageFile) bool {
		return a.path == b.path && a.mode == b.mode && bytes.Equal(a.content, b.content)
	})
}

func (d *Disk) restore(im image) string {
	dir := d.t.TempDir()
	for _, f := range im[1:] {
		path := filepath.Join(dir, f.path)
		var err error
		if f.mode.IsDir() {
			err = os.Mkdir(path, 0o700)
		} else {
			err = os.WriteFile(path, f.content, 0o600)
		}
		if err = errors.Join(err, os.Chmod(path, f.mode.Perm())); err != nil {
			d.t.Fatal(err)
		}
	}
	return dir
}

// Check runs change, and verifies what a power failure does to the state that read describes.
// At any moment it must leave the state from before or after the change. Once change has returned,
// it must leave the state from after. The change must make a difference to read.
func (d *Disk) Check(change func() error, read func(dir string) string) {
	d.t.Helper()
	before := read(d.Dir)
	d.mu.Lock()
	d.images = nil
	d.mu.Unlock()
	if err := change(); err != nil {
		d.t.Fatal(err)
	}
	after := read(d.Dir)
	if after == before {
		d.t.Fatalf("the change left the state at %q", before)
	}
	if got := read(d.Crash()); got != after {
		d.t.Errorf("a power failure after the change leaves %q, want %q", got, after)
	}
	for _, dir := range d.Crashes() {
		if got := read(dir); got != before && got != after {
			d.t.Errorf("a power failure during the change leaves %q, want %q or %q", got, before, after)
		}
	}
}

// Content returns a function for [Disk.Check] that describes the file with a relative name.
func Content(name string) func(dir string) string {
	return func(dir string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return "no file: " + errors.Unwrap(err).Error()
		}
		return "a file with: " + string(b)
	}
}
