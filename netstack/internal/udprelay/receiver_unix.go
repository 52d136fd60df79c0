//go:build unix

package udprelay

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// The kernel reports each ICMP error once. A socket that fails maxErrors times in a row is broken.
const maxErrors = 1024

var buffers = sync.Pool{New: func() any { return new([maxDatagram]byte) }}

// An unconnectedSocket is a UDP socket of the host that receives the datagrams of any sender.
type unconnectedSocket interface {
	syscall.Conn
	IsServer(from netip.AddrPort) bool
}

// newPollingReceiver returns a receiver that waits without a buffer, or nil if c is not a UDP socket of the host.
func newPollingReceiver(c net.Conn) receiver {
	var socket syscall.Conn
	isServer := func(netip.AddrPort) bool { return true }
	switch c := c.(type) {
	case *net.UDPConn:
		socket = c
	case unconnectedSocket:
		socket = c
		isServer = c.IsServer
	default:
		return nil
	}

	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	return func() (payload []byte, readErr error) {
		err := raw.Read(func(fd uintptr) bool {
			payload, readErr = tryRead(int(fd), isServer)
			return readErr != unix.EAGAIN
		})
		if err != nil {
			return nil, err
		}
		return payload, readErr
	}
}

// tryRead returns a copy of the server's next datagram, so that a slow tunnel does not tie up a large buffer.
func tryRead(fd int, isServer func(netip.AddrPort) bool) ([]byte, error) {
	buffer := buffers.Get().(*[maxDatagram]byte)
	defer buffers.Put(buffer)
	for failures := 0; ; {
		n, from, err := unix.Recvfrom(fd, buffer[:], 0)
		switch {
		case err == nil && isServer(addrPortOf(from)):
			return slices.Clone(buffer[:n]), nil
		case err == nil:
			continue
		}

		failures++
		if err == unix.EAGAIN || failures == maxErrors {
			return nil, err
		}
	}
}

func addrPortOf(a unix.Sockaddr) netip.AddrPort {
	switch a := a.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return netip.AddrPort{}
}
