//go:build !slim

package netstack

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/tlsproxy"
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

// Buffered returns the memory that the connections' bytes take beyond their fixed reservations.
//
// Only sheaf itself needs this.
func (s *Stack) Buffered() int64 { return s.memory.Buffered() }

// Freeze makes the stack drop all packets in both directions, so that its connections can be saved or restored.
// Read still returns the packets that had been queued.
//
// Only sheaf itself needs this.
func (s *Stack) Freeze() { s.ip.Freeze() }

// HasQueued reports whether Read has packets to return.
//
// Only sheaf itself needs this.
func (s *Stack) HasQueued() bool { return s.ip.Stats().HasQueued }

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

var errNotServed = errors.New("no table serves the connection any more")

// Resume returns the function that runs a relay of one of the stack's Forwarders or Terminators. After an error, the
// caller must decline the relay. check is like [tlsproxy.Upstream.Check], and may be nil.
//
// Only sheaf itself needs this.
func (s *Stack) Resume(r *Resumed, check func() error) (run func(), _ error) {
	s.mu.Lock()
	open := slices.Collect(maps.Keys(s.open))
	s.mu.Unlock()

	saved := r.Saved
	for _, c := range open {
		switch c := c.(type) {
		case *Forwarder:
			if saved.Owner == carryover.Forwarder && saved.Listener == c.cfg.From && saved.To == c.cfg.To {
				return c.resumeRelay(r)
			}
		case *Terminator:
			if saved.Owner == c.owner && c.cfg.covers(saved.To.Addr()) {
				return c.resumeRelay(r, check)
			}
		}
	}
	return nil, errNotServed
}

func (f *Forwarder) resumeRelay(r *Resumed) (run func(), _ error) {
	select {
	case f.slots <- struct{}{}:
	default:
		return nil, errors.New("the forward has no room for the connection")
	}
	return func() {
		f.group.Splice(r.Client.end(), r.Server.end(), f.label(r.Server.Base))
		<-f.slots
	}, nil
}

func (t *Terminator) resumeRelay(r *Resumed, check func() error) (run func(), err error) {
	saved := r.Saved
	label := t.label(saved.From, saved.To)
	if label.Backend != saved.Backend {
		return nil, errNotServed
	}

	var tlsCost int64
	for _, end := range []*carryover.End{&saved.Client, &saved.Server} {
		if end.TLS != nil {
			tlsCost += budget.TLSCost
		}
	}
	isInStack := saved.Client.Stream == nil
	if isInStack {
		label.Origin, _ = r.Client.Base.(relay.Origin) // A connection that has ended has no base.
	}
	share, ok := t.reserveShare(saved.From.Addr(), isInStack, tlsCost)
	if !ok {
		return nil, t.limitError()
	}

	server := tlsproxy.Checked(r.Server.end(), check)
	if pace := saved.Server.Pace; pace != nil {
		if server, err = relay.ResumePace(server, pace, t.stack.memory); err != nil {
			share.release()
			return nil, err
		}
	}
	return func() {
		defer share.release()
		t.group.Splice(r.Client.end(), server, label)
	}, nil
}
