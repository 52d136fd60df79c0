// Package durable changes files so that the change survives a power failure.
//
// When a function returns nil, its change is on the disk. A crash before that leaves either the old
// state or the new one, and at most a hidden temporary file, which [Sweep] and later writes delete. Readers
// never see a partly written file.
//
// [EnsureDir] and [InheritOwner] create directories and files that root's commands share with a gateway that
// runs as another user.
//
// OpenWrt keeps /var in memory, so [FlashDir] places the few files that must survive a reboot in flash.
// Files that change often and can be rebuilt stay in /var, to spare the router's flash.
//
// Package durabletest simulates the power failure.
package durable

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Sync waits until a file or a directory is on the disk. Code that writes a file in place calls it
// instead of [os.File.Sync], because package durabletest replaces it to learn what would survive.
var Sync = (*os.File).Sync

// ErrInUse reports that [OpenAlone] found a file locked.
var ErrInUse = errors.New("in use by another gateway")

// A Permit sets the owner or mode of a new file before the file gets its name. A nil Permit leaves
// the file readable only by its owner, except on Windows, where it has the permissions of its directory.
type Permit func(*os.File) error

// Public makes a file readable by all users, whatever the umask.
func Public(f *os.File) error { return f.Chmod(0o644) }

// A Dir is a directory. An [os.Root] is one that symbolic links cannot lead out of.
type Dir interface {
	Name() string
	OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error)
	Lstat(name string) (fs.FileInfo, error)
	Link(from, to string) error
	Rename(from, to string) error
	Remove(name string) error
}

// Create writes a new file. If the name is taken, the error matches [fs.ErrExist].
func Create(path string, b []byte, permit Permit) error {
	dir, name := split(path)
	return CreateIn(dir, name, b, permit)
}

// CreateIn is like [Create] for a name in a directory.
func CreateIn(dir Dir, name string, b []byte, permit Permit) error {
	// This check gives the right error in a read-only directory. The link decides a race.
	if _, err := dir.Lstat(name); err == nil {
		return pathError("create", dir, name, syscall.EEXIST)
	}
	return write(dir, name, b, permit, func(from, to string) error { return renameExclusive(dir, from, to) })
}

// Replace writes a file, and replaces any file or symbolic link of that name.
func Replace(path string, b []byte, permit Permit) error {
	dir, name := split(path)
	return ReplaceIn(dir, name, b, permit)
}

// ReplaceIn is like [Replace] for a name in a directory.
func ReplaceIn(dir Dir, name string, b []byte, permit Permit) error {
	return write(dir, name, b, permit, dir.Rename)
}

// ReplaceIf is like [Replace], but changes nothing if check returns an error. It calls check after
// the slow part of the write, to leave other writers as little time as possible.
func ReplaceIf(path string, b []byte, permit Permit, check func() error) error {
	dir, name := split(path)
	return write(dir, name, b, permit, func(from, to string) error {
		if err := check(); err != nil {
			return err
		}
		return dir.Rename(from, to)
	})
}

// Remove deletes a file.
func Remove(path string) error {
	if err := os.Remove(path); err != nil {
		return err
	}
	return SyncParent(path)
}

// MkdirAll is like [os.MkdirAll].
func MkdirAll(path string, mode fs.FileMode) error {
	path = filepath.Clean(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(path) == path {
		return os.MkdirAll(path, mode) // It reports a file that is in the way.
	}
	if err := MkdirAll(filepath.Dir(path), mode); err != nil {
		return err
	}
	if err := os.MkdirAll(path, mode); err != nil {
		return err
	}
	return SyncParent(path)
}

// SyncParent makes the creation, renaming or removal of path durable.
func SyncParent(path string) error {
	dir, _ := split(path)
	return SyncDir(dir)
}

// SyncDir makes the names in a directory durable. It reports only failures of the disk, because
// some systems cannot sync a directory, and a user may lack the right to open it.
func SyncDir(dir Dir) error {
	f, err := dir.OpenFile(".", os.O_RDONLY, 0)
	if err == nil {
		err = Sync(f)
		f.Close()
	}
	if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

// write syncs the content under a temporary name before rename gives it the final one.
func write(dir Dir, name string, b []byte, permit Permit, rename func(from, to string) error) error {
	sweepOnce(dir)
	temporary := temporaryPrefix + rand.Text()
	f, err := dir.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return pathError("create", dir, name, err)
	}
	defer hold(f)()
	if _, err = f.Write(b); err == nil && permit != nil {
		err = permit(f)
	}
	if err == nil {
		err = Sync(f)
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = rename(temporary, name)
	}
	_ = dir.Remove(temporary) // It is already gone after a rename.
	if err != nil {
		return pathError("write", dir, name, err)
	}
	return SyncDir(dir)
}

// renameExclusive gives a file a new name unless that name exists. The old name may remain.
func renameExclusive(dir Dir, from, to string) error {
	err := dir.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	// The file system has no hard links, so an empty file reserves the name for a moment.
	f, err := dir.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = errors.Join(f.Close(), dir.Rename(from, to)); err != nil {
		_ = dir.Remove(to)
	}
	return err
}

// pathError names the file that was to be written, in place of the temporary one.
func pathError(op string, dir Dir, name string, err error) error {
	switch e := err.(type) {
	case *fs.PathError:
		err = e.Err
	case *os.LinkError:
		err = e.Err
	}
	return &fs.PathError{Op: op, Path: filepath.Join(dir.Name(), name), Err: err}
}

// A pathDir is a [Dir] that is looked up for each operation, so it need not be readable. It is
// empty or ends in a separator.
type pathDir string

// split does not clean the path, because ".." after a symbolic link has to be resolved by the system.
func split(path string) (pathDir, string) {
	dir, name := filepath.Split(path)
	return pathDir(dir), name
}

func (d pathDir) Name() string { return string(d) }

func (d pathDir) OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(string(d)+name, flag, perm)
}

func (d pathDir) Lstat(name string) (fs.FileInfo, error) { return os.Lstat(string(d) + name) }
func (d pathDir) Link(from, to string) error             { return os.Link(string(d)+from, string(d)+to) }
func (d pathDir) Rename(from, to string) error           { return os.Rename(string(d)+from, string(d)+to) }
func (d pathDir) Remove(name string) error               { return os.Remove(string(d) + name) }
