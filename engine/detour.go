package engine

import (
	"time"

	"sheaf/engine/routing/adopted"
	"sheaf/engine/routing/peers"
	"sheaf/engine/split/reflector"
	"sheaf/parsers/ip"
)

// A detour handles the packets that do not simply follow the routes, and is all that the packet path knows about them.
// Headers are passed by value, because a pointer would cost an allocation. All packets are borrowed for the call.
type detour interface {
	// nextHop returns what to do with an outbound packet, whose route may be nil.
	nextHop(now time.Duration, from origin, h ip.Header, route *peers.Route) (*peers.Peer, turn)
	// maySend reports whether a peer may use a packet's source. isAllowed is the answer of the peer's allowed setting.
	maySend(p *peers.Peer, h ip.Header, isAllowed bool) bool
	// divert consumes the inbound packets that are not for a host. It returns the others in order, reusing the slice.
	divert(now time.Duration, from *peers.Peer, packets [][]byte) [][]byte
}

// A turn says how an outbound packet continues.
type turn uint8

const (
	onward     turn = iota // The packet goes to the peer as usual, or is unroutable if the peer is nil.
	consumed               // The detour has dealt with the packet.
	backToHost             // The packet is written to the local ports.
	asOwn                  // The packet is the gateway's own. It goes to the peer, but is never split or answered.
)

// newDetour returns the detour of a gateway. The steering may be nil.
func newDetour(t *termination, steering *adopted.Steering) detour {
	r := &reflecting{detour: noDetour{}}
	if steering != nil {
		r.detour = steered{steering}
		r.dialing = steering.Dialing
	}
	if t.reflection == nil {
		return r.detour
	}
	r.reflector = t.reflection.Reflector()
	return r
}

// noDetour is the general case, in which the routes decide.
type noDetour struct{}

func (noDetour) nextHop(_ time.Duration, _ origin, _ ip.Header, route *peers.Route) (*peers.Peer, turn) {
	if route == nil {
		return nil, onward
	}
	return route.NextHop, onward
}

func (noDetour) maySend(_ *peers.Peer, _ ip.Header, isAllowed bool) bool { return isAllowed }

func (noDetour) divert(_ time.Duration, _ *peers.Peer, packets [][]byte) [][]byte { return packets }

// steered is the detour of a site. A packet without a route may be for an adopted server.
type steered struct{ steering *adopted.Steering }

func (s steered) nextHop(now time.Duration, from origin, h ip.Header, route *peers.Route) (*peers.Peer, turn) {
	if from == fromDetour { // An outage causes no ICMP error, because the client's connection is another one.
		if hub := s.steering.HubInUse(); hub != nil {
			return hub, asOwn
		}
		return nil, consumed
	}
	if route != nil {
		return route.NextHop, onward
	}

	hub, isConsumed := s.steering.NextHop(now, &h)
	if isConsumed {
		return nil, consumed
	}
	return hub, onward
}

func (s steered) maySend(p *peers.Peer, h ip.Header, isAllowed bool) bool {
	return isAllowed || s.steering.IsHubsReply(p, &h)
}

func (s steered) divert(now time.Duration, from *peers.Peer, packets [][]byte) [][]byte {
	return s.steering.Divert(now, from, packets)
}

// reflecting is the detour of the slim build, in which the kernel ends the connections of split mode. It gives the
// kernel's packets to the reflector, and leaves the rest to another detour.
type reflecting struct {
	detour
	reflector *reflector.Reflector
	// dialing has the connections that the other detour has opened, and may be nil.
	dialing *reflector.Side
}

func (r *reflecting) nextHop(now time.Duration, from origin, h ip.Header, route *peers.Route) (*peers.Peer, turn) {
	if from == fromDetour || !r.reflector.IsNeighbour(h.Dst()) {
		return r.detour.nextHop(now, from, h, route)
	}

	switch r.reflector.Take(&h) {
	case nil:
		return nil, consumed
	case r.dialing:
		return r.detour.nextHop(now, fromDetour, h, nil)
	}
	return nil, backToHost
}

func (r *reflecting) maySend(p *peers.Peer, h ip.Header, isAllowed bool) bool {
	return !r.reflector.IsNeighbour(h.Src()) && r.detour.maySend(p, h, isAllowed)
}
