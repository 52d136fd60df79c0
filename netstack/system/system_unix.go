//go:build unix

package system

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// The errors of sockets.
const (
	EADDRINUSE    = unix.EADDRINUSE
	EADDRNOTAVAIL = unix.EADDRNOTAVAIL
	ECONNREFUSED  = unix.ECONNREFUSED
	ECONNRESET    = unix.ECONNRESET
	EHOSTUNREACH  = unix.EHOSTUNREACH
	ENETUNREACH   = unix.ENETUNREACH
	EPIPE         = unix.EPIPE
	ETIMEDOUT     = unix.ETIMEDOUT
)

// Owner returns the user and the group of a file that package os has told of. Unless ok, it has
// neither, and its mode says nothing of others.
func Owner(info fs.FileInfo) (uid, gid int, ok bool) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(s.Uid), int(s.Gid), true
}

// Access returns why the calling thread may not use a file so, or nil.
func Access(path string, how uint32) error { return unix.Access(path, how) }
