//go:build !linux

package privilege

import (
	"errors"
	"syscall"
)

// dropCapabilities does nothing, because only Linux has capabilities.
func dropCapabilities(uint32) error { return nil }

// ListenerOf is not supported on this system.
func ListenerOf(string) (u User, pid int, err error) { return u, 0, errors.ErrUnsupported }

// Do calls f. It cannot change the user on this system.
func (u User) Do(f func()) error {
	if !u.IsCurrent() {
		return errors.ErrUnsupported
	}
	f()
	return nil
}

// ForNetworkTool returns nil, because this system has no capabilities.
func ForNetworkTool() *syscall.SysProcAttr { return nil }
