package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitUnsent stops the kernel from accepting more than n unsent bytes, so that a writer
// notices congestion. If the option is missing, the writer notices later.
func limitUnsent(conn *net.TCPConn, n int) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}
	raw.Control(func(fd uintptr) {
		unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n)
	})
}

// AwaitSent implements sendWaiter. A write alone does not wait long enough, because Linux applies
// TCP_NOTSENT_LOWAT only when it starts a new buffer of up to 64 kB. Polling reports a socket as
// writable below half of the option's value.
func (c *hostTCP) AwaitSent(limit int) error {
	if lowWater := min(2*limit, MaxUnsent); lowWater != c.lowWater {
		c.lowWater = lowWater
		limitUnsent(c.TCPConn, lowWater)
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Write(func(fd uintptr) (done bool) {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		return ready > 0 || err != nil
	})
}

// limitSegment makes a socket announce a maximum segment size, which then applies in both
// directions. If the option is missing, the interface MTU applies.
func limitSegment(mss int) func(_, _ string, raw syscall.RawConn) error {
	return func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, mss)
		})
	}
}

// pathMTU returns the host's path MTU for an address (RFC 1191, RFC 8201), or 0 if it is
// unknown.
func pathMTU(to net.Addr) (mtu int) {
	conn, err := net.Dial("udp", to.String()) // This sends no packet.
	if err != nil {
		return 0
	}
	defer conn.Close()
	raw, err := conn.(*net.UDPConn).SyscallConn()
	if err != nil {
		return 0
	}
	level := unix.IPPROTO_IP
	option := unix.IP_MTU
	if IP(conn.RemoteAddr()).Is6() {
		level = unix.IPPROTO_IPV6
		option = unix.IPV6_MTU
	}
	raw.Control(func(fd uintptr) {
		if n, err := unix.GetsockoptInt(int(fd), level, option); err == nil {
			mtu = n
		}
	})
	return mtu
}

// Info asks the kernel about the connection.
func (c *hostTCP) Info() (info TCPInfo, ok bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return info, false
	}
	raw.Control(func(fd uintptr) { info, ok = tcpInfo(int(fd)) })
	return info, ok
}

func tcpInfo(fd int) (TCPInfo, bool) {
	const (
		tcpClose   = 7 // TCP_CLOSE in the kernel's tcp_states.h
		timestamps = 1 // TCPI_OPT_TIMESTAMPS in its tcp.h
	)
	i, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return TCPInfo{}, false
	}
	return TCPInfo{
		Sent: uint64(i.Segs_out), Received: uint64(i.Segs_in),
		RTT: time.Duration(i.Rtt) * time.Microsecond, Closed: i.State == tcpClose,
		DataSent: uint64(i.Data_segs_out), DataReceived: uint64(i.Data_segs_in),
		BytesSent: i.Bytes_sent, BytesReceived: i.Bytes_received,
		Resent: uint64(i.Total_retrans), BytesResent: i.Bytes_retrans,
		Disordered: uint64(i.Rcv_ooopack), Timestamps: i.Options&timestamps != 0, Unacked: uint64(i.Unacked),
		Cwnd: uint64(i.Snd_cwnd), ZeroWindow: i.Notsent_bytes > 0 && i.Unacked == 0 && i.Snd_wnd < i.Snd_mss,
	}, true
}
