package steer

import (
	"net/netip"

	"sheaf/engine/host/hostconns"
)

// Kernel is the [ConnTable] and the [ForwardWatcher] of this host.
type Kernel struct{}

// List implements [ConnTable]. It reads both connection tracking and the socket table, and ignores errors,
// because a kernel may lack either.
func (Kernel) List(yield func(hostconns.Conn)) {
	_ = hostconns.Tracked(yield)
	_ = hostconns.Sockets(yield)
}

// Origin implements [ConnTable].
func (Kernel) Origin(translated, server netip.AddrPort) netip.AddrPort {
	return hostconns.Origin(translated, server)
}

// Untranslate implements [ConnTable].
func (Kernel) Untranslate(c hostconns.Conn) error { return hostconns.Untranslate(c) }

// Untrack implements [ConnTable].
func (Kernel) Untrack(c hostconns.Conn) error { return hostconns.Untrack(c) }

// LastForwarded implements [ForwardWatcher].
func (Kernel) LastForwarded(from netip.Prefix, server netip.AddrPort) (int64, error) {
	return hostconns.LastForwarded(from, server)
}

// Unwatch implements [ForwardWatcher].
func (Kernel) Unwatch(from netip.Prefix, server netip.AddrPort) { hostconns.Unwatch(from, server) }
