package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/internal/base/system"
)

// InheritOwner gives what root has created to the owner of its directory. Root issues
// invitations, but the gateway that redeems them may run as another user.
func InheritOwner(dir *os.Root, chown func(uid, gid int) error) error {
	info, err := dir.Stat(".")
	if err != nil {
		return err
	}
	if uid, gid, ok := system.Owner(info); ok && uid != 0 && os.Geteuid() == 0 {
		return chown(uid, gid)
	}
	return nil
}

// EnsureDir opens a directory. If it is missing, EnsureDir creates it and any missing parents
// with the given mode, whatever the umask, and with the owner of the existing parent.
func EnsureDir(path string, mode fs.FileMode) (*os.Root, error) {
	path = filepath.Clean(path)
	if dir, err := os.OpenRoot(path); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(path) == path {
		return dir, err
	}
	parent, err := EnsureDir(filepath.Dir(path), mode)
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	name := filepath.Base(path)
	if err = parent.Mkdir(name, mode); err == nil {
		err = errors.Join(
			parent.Chmod(name, mode),
			InheritOwner(parent, func(uid, gid int) error { return parent.Lchown(name, uid, gid) }),
		)
	}
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = SyncDir(parent)
	}
	if err != nil {
		return nil, fmt.Errorf("creating %s: %w", path, err)
	}
	return parent.OpenRoot(name)
}
