//go:build unix

package engine

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"sheaf/netstack/system"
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

// An ownListener lets in its own user and root, whatever becomes of the mode of its file.
type ownListener struct{ *net.UnixListener }

// Accept hangs up on all others.
func (l ownListener) Accept() (net.Conn, error) {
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

// checkControl tells whether to believe who answers at c, the socket at path: only its owner
// may connect, and it is the owner who listens. Somebody who took the path first cannot then
// be reached by any other user but root.
func checkControl(c *net.UnixConn, path string) error {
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
		return fmt.Errorf("%w %s: others may use it, mode %04o; run: chmod 600 %s", ErrControl, path, s.Mode&0o777, path)
	case uid != int(s.Uid), me != 0 && uid != me:
		return fmt.Errorf("%w %s: it belongs to user %d, and user %d answers; run as the gateway's user, or restart the gateway", ErrControl, path, s.Uid, uid)
	}
	return nil
}
