//go:build darwin || freebsd

package system

import "golang.org/x/sys/unix"

// PeerUser returns the user ID of the process at the other end of a Unix socket (LOCAL_PEERCRED, unix(4)).
func PeerUser(fd uintptr) (int, error) {
	who, err := unix.GetsockoptXucred(int(fd), unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(who.Uid), nil
}
