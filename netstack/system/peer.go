//go:build linux || darwin || freebsd

package system

import "sheaf/internal/base/system"

// PeerUser returns the user ID of the process at the other end of a Unix socket.
func PeerUser(fd uintptr) (int, error) { return system.PeerUser(fd) }
