//go:build !linux

package hostconns

import (
	"errors"
	"net/netip"
)

// Sockets is not supported on this system.
func Sockets(func(Conn)) error { return errors.ErrUnsupported }

// Accepted is not supported on this system.
func Accepted(uint16, func(Socket)) error { return errors.ErrUnsupported }

func connectedUDP(func(Conn)) error { return errors.ErrUnsupported }

// Tracked is not supported on this system.
func Tracked(func(Conn)) error { return errors.ErrUnsupported }

// Untranslate is not supported on this system.
func Untranslate(Conn) error { return errors.ErrUnsupported }

// Track is not supported on this system.
func Track(Conn) error { return errors.ErrUnsupported }

// IsTracking reports false.
func IsTracking() bool { return false }

// Untrack is not supported on this system.
func Untrack(Conn) error { return errors.ErrUnsupported }

// LastForwarded is not supported on this system.
func LastForwarded(netip.Prefix, netip.AddrPort) (int64, error) { return 0, errors.ErrUnsupported }

// Unwatch does nothing on this system.
func Unwatch(netip.Prefix, netip.AddrPort) {}

// Origin returns its first argument.
func Origin(translated, _ netip.AddrPort) netip.AddrPort { return translated }
