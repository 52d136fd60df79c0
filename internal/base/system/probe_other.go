//go:build !linux

package system

import (
	"errors"
	"net"
	"syscall"
)

// ProbeSocket returns nil if a process has the Unix socket at path open, and [ECONNREFUSED] if the file is stale.
// The socket's owner sees a connection.
func ProbeSocket(path string) error {
	c, err := net.Dial("unix", path)
	if errors.Is(err, syscall.EPROTOTYPE) || errors.Is(err, syscall.EAGAIN) {
		return nil // The socket has another type, or its backlog is full.
	}
	if err != nil {
		return err
	}
	return c.Close()
}
