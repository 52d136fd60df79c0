package system

import "golang.org/x/sys/unix"

// PeerUser returns the user ID of the process at the other end of a Unix socket (SO_PEERCRED, unix(7)).
func PeerUser(fd uintptr) (int, error) {
	who, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(who.Uid), nil
}
