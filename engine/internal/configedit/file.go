// Package configedit adds peers, routes and VM ports to configuration files and removes them. It
// preserves comments, layout, ownership and permissions, and replaces files atomically.
package configedit

import (
	"fmt"
	"os"
	"path/filepath"

	"sheaf/internal/durable"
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
	return durable.Replace(path, b, func(f *os.File) error {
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

// WriteState atomically writes a file that only the gateway's user can read.
func WriteState(path string, b []byte) error {
	if err := durable.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.Replace(path, b, nil)
}
