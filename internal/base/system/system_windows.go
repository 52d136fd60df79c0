package system

import (
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// These are the socket errors as Winsock returns them. The constants of the same names in package syscall never
// match them.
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

// Owner always fails on Windows, where a file's mode does not show who else can access it.
func Owner(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

// Access checks only that path exists, because Windows permissions are not examined.
func Access(path string, _ uint32) error {
	_, err := os.Stat(path)
	return err
}

// CPUTime returns the CPU time that all threads of the process have used.
func CPUTime() time.Duration {
	const tick = 100 * time.Nanosecond
	var creation, exit, kernel, user windows.Filetime
	// A process may always query itself.
	_ = windows.GetProcessTimes(windows.CurrentProcess(), &creation, &exit, &kernel, &user)
	ticks := func(t windows.Filetime) time.Duration {
		return time.Duration(t.HighDateTime)<<32 | time.Duration(t.LowDateTime)
	}
	return (ticks(kernel) + ticks(user)) * tick
}
