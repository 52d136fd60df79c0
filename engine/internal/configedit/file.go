// Package configedit adds routes and VM ports to configuration files and removes them. It
// preserves comments, layout, ownership and permissions, and replaces files atomically.
package configedit

import (
	"errors"
	"fmt"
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
	})
}

// writeAtomic writes a file atomically, because a gateway may read it at any time. It calls permit
// to set the permissions before the file gets its final name.
func writeAtomic(path string, b []byte, permit func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".sheaf-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(b)
	if err = errors.Join(err, permit(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
