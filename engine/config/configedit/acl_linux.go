package configedit

import (
	"os"

	"golang.org/x/sys/unix"
)

// copyACL copies the access control list of the file at path, if it has one, to f.
func copyACL(f *os.File, path string) error {
	const name = "system.posix_acl_access"
	acl := make([]byte, 1<<16) // This is the maximum size of an attribute; see xattr(7).
	n, err := unix.Getxattr(path, name, acl)
	if err != nil {
		return nil
	}
	return unix.Fsetxattr(int(f.Fd()), name, acl[:n], 0)
}
