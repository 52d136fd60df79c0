package link

import (
	"context"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// listenOwn listens at a file of socketMode.
func listenOwn(path string) (net.Listener, error) {
	config := net.ListenConfig{Control: ownOnly}
	return config.Listen(context.Background(), "unix", path)
}

// listenPacket is Listen for datagrams. Close does not take its file away.
func listenPacket(path string) (*net.UnixConn, error) {
	if err := makeWay(path); err != nil {
		return nil, err
	}
	config := net.ListenConfig{Control: ownOnly}
	c, err := config.ListenPacket(context.Background(), "unixgram", path)
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	return c.(*net.UnixConn), nil
}

// ownOnly gives a socket that is not bound yet the mode that its file shall have. Linux
// makes the file with the mode of the socket, less the umask; a umask for that moment
// would be one for all threads, and a chmod afterwards a moment late.
func ownOnly(_, _ string, c syscall.RawConn) error {
	var err error
	if e := c.Control(func(fd uintptr) { err = unix.Fchmod(int(fd), socketMode) }); e != nil {
		return e
	}
	return err
}

// touch says whether somebody has the socket at path open: ECONNREFUSED is nobody. It
// calls as a kind of socket that no hypervisor and no gateway has, so that the kernel
// answers EPROTOTYPE and who listens there sees nothing of it.
func touch(path string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Connect(fd, &unix.SockaddrUnix{Name: path})
}
