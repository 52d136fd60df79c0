package localnet

import (
	"cmp"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// fileConn is like [net.FileConn], but leaves TCP's keepalive as it is. Go would probe the connection every 15 s.
func fileConn(f *os.File) (net.Conn, error) {
	keepalive, errKeepalive := keepaliveOf(f)
	c, err := net.FileConn(f)
	if tcp, isTCP := c.(*net.TCPConn); isTCP && errKeepalive == nil {
		_ = tcp.SetKeepAliveConfig(keepalive) // It fails only if the connection has ended.
	}
	return c, err
}

// keepaliveOf fails unless the file is a TCP socket.
func keepaliveOf(f *os.File) (config net.KeepAliveConfig, failure error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return config, err
	}

	err = raw.Control(func(fd uintptr) {
		get := func(level, option int) int {
			value, err := unix.GetsockoptInt(int(fd), level, option)
			failure = cmp.Or(failure, err)
			return value
		}
		config.Enable = get(unix.SOL_SOCKET, unix.SO_KEEPALIVE) != 0
		config.Idle = time.Duration(get(unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)) * time.Second
		config.Interval = time.Duration(get(unix.IPPROTO_TCP, unix.TCP_KEEPINTVL)) * time.Second
		config.Count = get(unix.IPPROTO_TCP, unix.TCP_KEEPCNT)
	})
	return config, cmp.Or(err, failure)
}
