package configedit

import (
	"os"

	"golang.org/x/sys/unix"
)

// copyACL gives f the access control list of the file at path, if that has one.
func copyACL(f *os.File, path string) error {
	const name = "system.posix_acl_access"
	acl := make([]byte, 1<<16) // the most that an attribute has, xattr(7)
	n, err := unix.Getxattr(path, name, acl)
	if err != nil {
		return nil
	}
	return unix.Fsetxattr(int(f.Fd()), name, acl[:n], 0)
}
