//go:build linux && !slim

package vsock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/netstack/link"
	"sheaf/netstack/vsock/vsockaddr"
)

// Firecracker (see its vsock.md) and Cloud Hypervisor map vsock to Unix sockets. When the guest connects to CID 2,
// the hypervisor connects to the host's socket at PATH_PORT. To reach the guest, the host connects to the
// hypervisor's socket at PATH and sends the line "CONNECT port". The stream's data follows the reply line "OK
// port".

// maxAnswer is the length of the longest reply: "OK ", a port of 10 digits and a newline.
const maxAnswer = 14

var errAnswer = errors.New("unexpected reply from the hypervisor")

// A unixConn is a connection to a guest through its hypervisor's Unix socket.
type unixConn struct {
	*net.UnixConn
	remote Addr
}

// RemoteAddr returns an Addr with the hypervisor's path. For an accepted connection, Port is 0 because it is
// unknown.
func (c *unixConn) RemoteAddr() net.Addr { return c.remote }

// A unixListener accepts one guest's connections to one host port.
type unixListener struct {
	*net.UnixListener
	addr Addr
}

// listenUnix listens at PATH_PORT.
func listenUnix(a Addr) (net.Listener, error) {
	l, err := link.Listen(a.Path + "_" + strconv.FormatUint(uint64(a.Port), 10))
	switch {
	case err == nil:
		return &unixListener{UnixListener: l, addr: a}, nil
	case errors.Is(err, link.ErrInUse), errors.Is(err, link.ErrOccupied):
		err = fmt.Errorf("%w: %w", ErrInUse, err)
	case errors.Is(err, link.ErrPath):
		err = fmt.Errorf("%w: %w", vsockaddr.ErrAddress, err)
	}
	return nil, fmt.Errorf("%s: %w", a, err)
}

func (l *unixListener) Accept() (net.Conn, error) {
	c, err := l.AcceptUnix()
	if err != nil {
		return nil, err
	}
	return &unixConn{UnixConn: c, remote: Addr{Path: l.addr.Path}}, nil
}

// Addr returns the Addr that is listened on.
func (l *unixListener) Addr() net.Addr { return l.addr }

// dialUnix connects to a port of the guest whose hypervisor listens at a.Path.
func dialUnix(ctx context.Context, a Addr) (net.Conn, error) {
	var dialer net.Dialer
	d, err := dialer.DialContext(ctx, "unix", a.Path)
	if err != nil {
		// If the hypervisor is down, the guest is unreachable rather than refusing.
		return nil, fmt.Errorf("%w: %s", unix.EHOSTUNREACH, err)
	}
	c := d.(*net.UnixConn)
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	err = requestConnect(c, a.Port)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return &unixConn{UnixConn: c, remote: a}, nil
}

// requestConnect sends the CONNECT line and reads the reply. The hypervisor closes the connection if nothing
// listens on that port in the guest.
func requestConnect(c *net.UnixConn, port uint32) error {
	_, err := fmt.Fprintf(c, "CONNECT %d\n", port)
	var answer []byte
	for err == nil && len(answer) < maxAnswer {
		b := make([]byte, 1) // Read byte by byte, so as not to consume stream data after the line.
		if _, err = c.Read(b); err != nil {
			break
		}
		if b[0] == '\n' {
			return check(string(answer))
		}
		answer = append(answer, b[0])
	}
	if err != nil {
		return fmt.Errorf("%w: %s", unix.ECONNREFUSED, err)
	}
	return fmt.Errorf("%w: %q", errAnswer, answer)
}

func check(answer string) error {
	number, ok := strings.CutPrefix(answer, "OK ")
	if _, err := strconv.ParseUint(number, 10, 32); !ok || err != nil {
		return fmt.Errorf("%w: %q", errAnswer, answer)
	}
	return nil
}
