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

// replaceFile gives a file another content. Its owner, group, mode and access control list
// stay, and so does a symbolic link that leads to it.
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
				return fmt.Errorf("%s would lose its owner: %w", path, err)
			}
		}
		if err := copyACL(f, path); err != nil {
			return fmt.Errorf("%s would lose its access control list: %w", path, err)
		}
		return f.Chmod(info.Mode().Perm())
	})
}

// writeAtomic writes a file as a whole or not at all, since a gateway may look at any moment;
// permit gives it its permissions before it has its name.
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
