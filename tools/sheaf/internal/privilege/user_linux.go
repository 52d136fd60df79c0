package privilege

import (
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxGroups is how many supplementary groups ListenerOf can report.
const maxGroups = 1024

// ListenerOf returns the credentials and the ID of the process that listens at a Unix socket.
func ListenerOf(path string) (u User, pid int, err error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return u, 0, err
	}
	defer unix.Close(fd)
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return u, 0, err
	}
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return u, 0, err
	}
	u = User{UID: int(peer.Uid), GID: int(peer.Gid)}
	var groups [maxGroups]uint32
	size := uint32(unsafe.Sizeof(groups))
	// Linux before 4.13 lacks the option, and the user then has no supplementary groups.
	if _, _, e := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
		uintptr(unsafe.Pointer(&groups)), uintptr(unsafe.Pointer(&size)), 0); e == 0 {
		for _, g := range groups[:size/4] {
			u.Groups = append(u.Groups, int(g))
		}
	}
	return u, int(peer.Pid), nil
}

// Do calls f on a temporary thread that has the user's credentials and no capabilities. Goroutines
// that f starts do not inherit them. Only root can act as another user.
func (u User) Do(f func()) error {
	done := make(chan error)
	go func() {
		// The thread stays locked, so it ends with the goroutine.
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // The main thread never exits, and /proc/self describes it.
			defer runtime.UnlockOSThread()
			done <- u.Do(f)
			return
		}
		err := u.assume()
		if err == nil {
			f()
		}
		done <- err
	}()
	return <-done
}

// assume changes the calling thread only. The functions of package syscall would change all threads.
func (u User) assume() error {
	if u.Root != "" && os.Geteuid() == 0 {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return fmt.Errorf("unshare: %w", err)
		}
		if err := unix.Chroot(u.Root); err != nil {
			return fmt.Errorf("chroot %s: %w", u.Root, err)
		}
	}
	if !u.IsCurrent() {
		if err := unix.Setgroups(u.Groups); err != nil {
			return fmt.Errorf("setgroups: %w", err)
		}
		for _, call := range [][2]uintptr{{sysSetresgid, uintptr(u.GID)}, {sysSetresuid, uintptr(u.UID)}} {
			if _, _, e := unix.RawSyscall(call[0], call[1], call[1], call[1]); e != 0 {
				return fmt.Errorf("changing the user: %w", e)
			}
		}
	}
	var none [2]unix.CapUserData
	return unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
}
