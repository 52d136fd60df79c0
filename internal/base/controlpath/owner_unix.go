//go:build unix

package controlpath

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

// userAt returns the user at the other end of a unix socket.
func userAt(c *net.UnixConn) (uid int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	if e := raw.Control(func(fd uintptr) { uid, err = system.PeerUser(fd) }); e != nil {
		return 0, e
	}
	return uid, err
}

// OwnerListener admits only root and the gateway's own user, whatever the socket's file mode is.
type OwnerListener struct{ *net.UnixListener }

// Accept closes the connections of all other users.
func (l OwnerListener) Accept() (net.Conn, error) {
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		if uid, err := userAt(c); err == nil && (uid == 0 || uid == os.Geteuid()) {
			return c, nil
		}
		c.Close()
	}
}

// CheckOwner verifies that the socket at path is private and that its owner is the one listening.
// This stops another user from impersonating the gateway by creating the socket first.
func CheckOwner(c *net.UnixConn, path string) error {
	uid, err := userAt(c)
	if err != nil {
		return err
	}
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return err
	}
	switch me := os.Geteuid(); {
	case s.Mode&0o022 != 0:
		return &advice.FixError{
			Err: fmt.Errorf("%w %s: other users can write to it (mode %04o)", ErrControl, path, s.Mode&0o777),
			Fix: "run: chmod 600 " + usertext.ShellQuote(path),
		}
	case uid != int(s.Uid), me != 0 && uid != me:
		return &advice.FixError{
			Err: fmt.Errorf("%w %s: it belongs to user %d, and user %d is listening", ErrControl, path, s.Uid, uid),
			Fix: "run as the gateway's user, or restart the gateway",
		}
	}
	return nil
}
