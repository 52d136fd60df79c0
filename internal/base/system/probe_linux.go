package system

import "golang.org/x/sys/unix"

// ProbeSocket returns nil if a process has the Unix socket at path open, and [ECONNREFUSED] if the file is stale.
//
// The socket's owner sees nothing, because the probe is a datagram socket that sends nothing. Linux refuses that
// probe only if no socket is bound to the file. gVisor also refuses it for a live stream socket, so a stream
// confirms each refusal, and under gVisor the owner does see a connection.
func ProbeSocket(path string) error {
	err := tryConnect(unix.SOCK_DGRAM, path)
	if err == unix.ECONNREFUSED {
		err = tryConnect(unix.SOCK_STREAM, path)
	}

	switch err {
	case unix.EPROTOTYPE: // The socket has another type.
	case unix.EPERM: // The datagram socket is connected to another one.
	case unix.EAGAIN: // The listener's backlog is full.
	default:
		return err
	}
	return nil
}

func tryConnect(socketType int, path string) error {
	fd, err := unix.Socket(unix.AF_UNIX, socketType|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Connect(fd, &unix.SockaddrUnix{Name: path})
}
