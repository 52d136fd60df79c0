// Package configedit changes values, peers, routes and VM ports in configuration files. It preserves
// comments, layout, ownership and permissions, and replaces files atomically. It also finds the other
// configuration files in the directory of a gateway's own: see [Siblings].
package configedit

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/system"
)

// Replace replaces the contents of a file. It preserves the owner, group, mode and access
// control list, and any symbolic link to the file.
func Replace(path string, b []byte) error { return replaceIf(path, b, func() error { return nil }) }

// Swap is like [Replace], but returns [ErrChanged] unless the file still has the contents from.
func Swap(path string, from, to []byte) error {
	return replaceIf(path, to, func() error {
		if now, err := boundedfile.Read(path, int64(len(from))); err != nil || !bytes.Equal(now, from) {
			return fmt.Errorf("%s: %w", path, ErrChanged)
		}
		return nil
	})
}

func replaceIf(path string, b []byte, check func() error) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return durable.ReplaceIf(path, b, func(f *os.File) error {
		return cmp.Or(copyOwner(f, path, info), copyPermissions(f, path, info))
	}, check)
}

// copyOwner gives f the owner and group of the file at path.
func copyOwner(f *os.File, path string, info fs.FileInfo) error {
	if uid, gid, ok := system.Owner(info); ok {
		if err := f.Chown(uid, gid); err != nil {
			return fmt.Errorf("cannot preserve the owner of %s: %w", path, err)
		}
	}
	return nil
}

// copyPermissions gives f the access control list and mode of the file at path.
func copyPermissions(f *os.File, path string, info fs.FileInfo) error {
	if err := copyACL(f, path); err != nil {
		return fmt.Errorf("cannot preserve the access control list of %s: %w", path, err)
	}
	return f.Chmod(info.Mode().Perm())
}
