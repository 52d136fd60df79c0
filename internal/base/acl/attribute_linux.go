package acl

import (
	"errors"

	"golang.org/x/sys/unix"
)

const (
	attribute = "system.posix_acl_access"
	// maxAttribute is the size of the largest extended attribute in Linux.
	maxAttribute = 64 << 10
)

// readAttribute returns the encoded list of a file, or nothing if the file has no list.
func readAttribute(path string) ([]byte, error) {
	b := make([]byte, maxAttribute)
	n, err := unix.Getxattr(path, attribute, b)
	switch {
	case errors.Is(err, unix.ENODATA), errors.Is(err, unix.EOPNOTSUPP):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return b[:n], nil
}

// writeAttribute follows no symbolic link, which someone may have put in the file's place. b is borrowed for the call.
func writeAttribute(path string, b []byte) error { return unix.Lsetxattr(path, attribute, b, 0) }
