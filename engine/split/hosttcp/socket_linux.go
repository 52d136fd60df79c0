package hosttcp

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// originalDestination returns the address that a client asked for before netfilter redirected it.
func originalDestination(c *net.TCPConn, is4 bool) (server netip.AddrPort, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return server, err
	}
	// Package unix has no getsockopt function for a socket address, so this uses two whose results are large enough.
	// IP6T_SO_ORIGINAL_DST has the same value as SO_ORIGINAL_DST.
	closed := raw.Control(func(fd uintptr) {
		if is4 {
			var m *unix.IPv6Mreq
			if m, err = unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST); err == nil {
				server = netip.AddrPortFrom(netip.AddrFrom4([4]byte(m.Multiaddr[4:8])),
					binary.BigEndian.Uint16(m.Multiaddr[2:]))
			}
			return
		}
		var info *unix.IPv6MTUInfo
		if info, err = unix.GetsockoptIPv6MTUInfo(int(fd), unix.SOL_IPV6, unix.SO_ORIGINAL_DST); err == nil {
			port := binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, info.Addr.Port))
			server = netip.AddrPortFrom(netip.AddrFrom16(info.Addr.Addr), port)
		}
	})
	return server, errors.Join(closed, err)
}

// Unacknowledged implements [State].
func (s *Socket) Unacknowledged() (bytes int) {
	if raw, err := s.SyscallConn(); err == nil {
		// Both calls fail only if the socket is closed, and then nothing is left to wait for.
		_ = raw.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	}
	return bytes
}

// Health implements [State].
func (s *Socket) Health() (retransmits, ended bool) {
	info := s.info()
	if info == nil { // The socket is closed.
		return false, true
	}
	return info.Retransmits > 0, info.State == unix.BPF_TCP_CLOSE
}

// hasPeerEnded reports whether the host has sent a FIN or a reset, or the socket is closed.
func (s *Socket) hasPeerEnded() bool {
	info := s.info()
	if info == nil {
		return true
	}
	return info.State != unix.BPF_TCP_ESTABLISHED &&
		info.State != unix.BPF_TCP_FIN_WAIT1 &&
		info.State != unix.BPF_TCP_FIN_WAIT2
}

// SegmentsReceived implements [State].
func (s *Socket) SegmentsReceived() uint64 {
	info := s.info()
	if info == nil {
		return 0
	}
	return uint64(info.Segs_in)
}

// Silence implements [State]. The kernel's keepalive measures the same time.
func (s *Socket) Silence() time.Duration {
	info := s.info()
	if info == nil {
		return 0
	}
	return time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
}

// info returns the kernel's state of the connection, or nil if the socket is closed.
func (s *Socket) info() (info *unix.TCPInfo) {
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { info, _ = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	}
	return info
}
