// Package configedit adds peers, routes and VM ports to configuration files and removes them. It
// preserves comments, layout, ownership and permissions, and replaces files atomically.
package configedit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/netstack/system"
)

// replaceFile replaces the contents of a file. It preserves the owner, group, mode and access
// control list, and any symbolic link to the file.
func replaceFile(path string, b []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return writeAtomic(path, b, func(f *os.File) error {
		if uid, gid, ok := system.Owner(info); ok {
			if err := f.Chown(uid, gid); err != nil {
				return fmt.Errorf("cannot preserve the owner of %s: %w", path, err)
			}
		}
		if err := copyACL(f, path); err != nil {
			return fmt.Errorf("cannot preserve the access control list of %s: %w", path, err)
		}
		return f.Chmod(info.Mode().Perm())
	}, os.Rename)
}

// writeAtomic writes a file atomically, because a gateway may read it at any time. It calls permit
// to set the permissions before rename gives the file its final name.
func writeAtomic(path string, b []byte, permit func(*os.File) error, rename func(from, to string) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".sheaf-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(b)
	if err = errors.Join(err, permit(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	defer syncDirectory(filepath.Dir(path))
	return rename(f.Name(), path)
}

// renameExclusive gives a file a new name unless that name exists. The old name may remain.
func renameExclusive(from, to string) error {
	err := os.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	// The file system has no hard links, so an empty file reserves the name.
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	if err = errors.Join(f.Close(), os.Rename(from, to)); err != nil {
		_ = os.Remove(to)
	}
	return err
}

// syncDirectory makes a change of names survive a power failure, on systems that support it.
func syncDirectory(path string) {
	if dir, err := os.Open(path); err == nil {
		_ = dir.Sync()
		_ = dir.Close()
	}
}

// WriteState atomically writes a file that only the gateway's user can read.
func WriteState(path string, b []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return writeAtomic(path, b, func(*os.File) error { return nil }, os.Rename)
}
