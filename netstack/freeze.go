//go:build !slim

package netstack

import (
	"net/netip"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
)

// This file passes a stack's connections on to the gateway's next process.

// Relays returns those of the stack, its Forwarders and its Terminators.
//
// Only sheaf itself needs this.
func (s *Stack) Relays() []*Relay {
	relays := s.spliced.Relays()
	for _, g := range s.groups() {
		relays = append(relays, g.Relays()...)
	}
	return relays
}

// Others returns the TCP connections that are not among the parts, by the addresses of the stack's end and the host.
//
// Only sheaf itself needs this.
func (s *Stack) Others(parts map[carryover.Part]bool) [][2]netip.AddrPort { return s.ip.Others(parts) }

// ResetOthers resets those connections.
//
// Only sheaf itself needs this.
func (s *Stack) ResetOthers(parts map[carryover.Part]bool) { s.ip.ResetOthers(parts) }

// Freeze makes the stack drop all packets in both directions, so that its connections can be saved or restored.
// Read still returns the packets that had been queued.
//
// Only sheaf itself needs this.
func (s *Stack) Freeze() { s.ip.Freeze() }

// HasQueued reports whether Read has packets to return.
//
// Only sheaf itself needs this.
func (s *Stack) HasQueued() bool { return s.ip.Stats().Queued > 0 }

// Thaw undoes Freeze.
//
// Only sheaf itself needs this.
func (s *Stack) Thaw() { s.ip.Thaw() }

// Restore continues a connection of the gateway's previous process. The stack must be frozen.
//
// Only sheaf itself needs this.
func (s *Stack) Restore(saved *carryover.TCP) (Stream, error) { return s.ip.Restore(saved) }

// StreamOf is like [SocketRelay.Stream] for a socket that the stack relays.
//
// Only sheaf itself needs this.
func (s *Stack) StreamOf(socket *Socket) Stream { return relay.NewSocketStream(socket, s.memory) }
