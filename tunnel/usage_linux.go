package tunnel

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// segmentSize returns into packets of what size control messages have the kernel cut a
// write (UDP_SEGMENT, udp(7)), or 0.
func segmentSize(oob []byte) int {
	for len(oob) >= unix.SizeofCmsghdr {
		h, data, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			break
		}
		if h.Level == unix.IPPROTO_UDP && h.Type == unix.UDP_SEGMENT && len(data) >= 2 {
			return int(binary.NativeEndian.Uint16(data))
		}
		oob = rest
	}
	return 0
}

// dialHost makes a TCP connection with segments of mss bytes; its error is a *failedDial.
// Package net closes a socket that does not connect, and the kernel's counts with it, so each
// is held by a second descriptor until the attempt is over.
func dialHost(ctx context.Context, address string, mss int) (net.Conn, error) {
	var mu sync.Mutex            // addresses of both IP versions are tried at a time
	held := map[int]netip.Addr{} // nil when it is over
	dialer := net.Dialer{Control: func(network, to string, raw syscall.RawConn) error {
		mu.Lock()
		defer mu.Unlock()
		if remote, err := netip.ParseAddrPort(to); err == nil && held != nil {
			raw.Control(func(fd uintptr) {
				if second, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
					held[second] = remote.Addr()
				}
			})
		}
		return limitSegment(mss)(network, to, raw)
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	mu.Lock()
	defer mu.Unlock()
	failed := &failedDial{error: err}
	for fd, remote := range held {
		info, _ := tcpInfo(fd)
		unix.Close(fd)
		ip := uint64(ipHeader(remote))
		failed.usage.add(&Usage{
			Sent:     {Packets: info.Sent, Bytes: info.Sent * (ip + tcpSYN)},
			Received: {Packets: info.Received, Bytes: info.Received * (ip + tcpHeader)}, // a reset
		})
	}
	if held = nil; err != nil {
		return nil, failed
	}
	return conn, nil
}
