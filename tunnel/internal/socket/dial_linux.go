package socket

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// dialHost connects with a maximum segment size. Its error is a *failedDial. Package net
// closes a socket that fails to connect, and the kernel's counters go with it, so a
// duplicate descriptor holds each socket until the attempt has ended.
func dialHost(ctx context.Context, address string, mss int) (net.Conn, error) {
	var mu sync.Mutex            // A name with several addresses is dialed concurrently.
	held := map[int]netip.Addr{} // It is nil once the attempt has ended.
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
		failed.usage.Add(&Usage{
			Sent:     {Packets: info.Sent, Bytes: info.Sent * (ip + tcpSYN)},
			Received: {Packets: info.Received, Bytes: info.Received * (ip + tcpHeader)}, // These are resets.
		})
	}
	held = nil
	if err != nil {
		return nil, failed
	}
	return conn, nil
}
