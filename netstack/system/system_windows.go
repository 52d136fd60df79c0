package system

import (
	"io/fs"
	"os"

	"golang.org/x/sys/windows"
)

// The errors of sockets. Those of these names in package syscall are none that Winsock returns.
const (
	EADDRINUSE    = windows.WSAEADDRINUSE
	EADDRNOTAVAIL = windows.WSAEADDRNOTAVAIL
	ECONNREFUSED  = windows.WSAECONNREFUSED
	ECONNRESET    = windows.WSAECONNRESET
	EHOSTUNREACH  = windows.WSAEHOSTUNREACH
	ENETUNREACH   = windows.WSAENETUNREACH
	EPIPE         = windows.WSAECONNABORTED
	ETIMEDOUT     = windows.WSAETIMEDOUT
)

// Owner finds none: a file's mode says nothing of others here.
func Owner(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

// Access returns why a file cannot be found, or nil.
func Access(path string, _ uint32) error {
	_, err := os.Stat(path)
	return err
}
