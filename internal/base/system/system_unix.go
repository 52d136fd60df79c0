//go:build unix

package system

import (
	"io/fs"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// These are the socket errors as this operating system returns them.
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

// Owner returns the owner and group of a file, given its FileInfo from package os. If ok is false, the file has
// neither, and its mode does not show who else can access it.
func Owner(info fs.FileInfo) (uid, gid int, ok bool) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(s.Uid), int(s.Gid), true
}

// Access returns an error unless the calling thread has the permissions how (Read, Write, Search) on path.
func Access(path string, how uint32) error { return unix.Access(path, how) }

// CPUTime returns the CPU time that all threads of the process have used.
func CPUTime() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // It fails only for invalid arguments.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
