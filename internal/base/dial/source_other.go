//go:build !linux

package dial

import "syscall"

// deferPort does nothing, because this system chooses a socket's port when it is bound.
func deferPort(syscall.RawConn) {}
