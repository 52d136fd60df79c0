//go:build !linux

package localnet

import (
	"net"
	"os"
)

// fileConn does not restore the keepalive, because only Linux has a service manager that keeps sockets.
func fileConn(f *os.File) (net.Conn, error) { return net.FileConn(f) }
