package split

import (
	"net/netip"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/packet/prefixmap"
	"sheaf/engine/split/estimate"
	"sheaf/tunnel"
)

// PeerConfig connects a Peer to the rest of the gateway.
type PeerConfig struct {
	Name string
	// PrefixMap returns the peer's current address translation, or nil.
	PrefixMap func() *prefixmap.Map
	// Wake is called, without a lock, when a host sends.
	// During an outage, it can bring the next reconnection attempt forward.
	Wake func()
	// IsDown reports whether the peer has stopped responding. It must not block.
	IsDown func() bool
	// Received, if set, returns what the tunnel has received from the peer. It is called with the peer's lock held.
	Received func() tunnel.Volume
	// IsListener, if set, reports whether the peer has opened the tunnel's current connection. It is called without the
	// peer's lock.
	IsListener func() bool
	// ServesSitePorts reports whether the peer is known to accept streams to the ports in Ports.ForSites.
	ServesSitePorts func() bool
	// OnAvoided, if set, receives the bytes of a client that split mode has kept off the link. It must not block.
	OnAvoided func(client netip.Addr, v estimate.Volume)
	// OnStream, if set, is called when a client at this end gets a stream, and when that is closed. The addresses are
	// those that this end's hosts see. It must not block.
	OnStream func(client, server netip.AddrPort, isOpen bool)
	// OnEnded, if set, is called when a connection ends for any reason, before its host is reset. The addresses are
	// those that this end's host sees. It is called with the peer's lock held, and must not block.
	OnEnded func(now time.Duration, local, remote netip.AddrPort)
	// OnLost is like OnEnded for a connection that the peer has reported as lost. It is called without a lock.
	OnLost func(now time.Duration, local, remote netip.AddrPort)
	// Attempts, if set, records whether the clients reach their servers.
	Attempts *observe.Attempts
}
