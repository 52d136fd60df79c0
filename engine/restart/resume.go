package restart

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/routing/peers"
	"sheaf/engine/split"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

var (
	errNotPermitted = errors.New("the configuration no longer permits the connection")
	errTableChanged = errors.New("the [[tls]] or [[upstream]] table of the server has changed")
)

// An arrival is the new process's side of a restart.
type arrival struct {
	*Gateway
	// tables and savedTables have the digests of the present configuration and of the previous one.
	tables, savedTables map[netip.AddrPort]string
	sessions            map[string]*session
}

// A session is a peer's restored session, with the streams that no relay has taken yet.
type session struct {
	peer *peers.Peer
	legs []*split.Leg
	err  error // err says why the session has not been restored.
}

// Resume continues the relays and the sessions of a state. It must return before the gateway reads a packet from a host
// or a peer.
func Resume(g *Gateway, state *carryover.State) {
	a := &arrival{Gateway: g, tables: g.TLS.Digests(), savedTables: state.Tables, sessions: make(map[string]*session)}
	for i := range state.Peers {
		a.restoreSession(&state.Peers[i])
	}
	for i, grant := range state.Grants {
		if p := g.Peers.ByName(grant.Site); p != nil {
			p.Adopted.Restore(&state.Grants[i])
		}
	}
	for name, logins := range state.Logins {
		if p := g.Peers.ByName(name); p != nil {
			p.Logins.Restore(p.Clock.Now(), logins)
		}
	}

	var runs, declines []func()
	reasons := make(map[string]int)
	for i := range state.Relays {
		r, err := a.rebuild(&state.Relays[i])
		var run func()
		if err == nil {
			run, err = a.offer(r)
		}
		if err != nil {
			reasons[err.Error()]++
			declines = append(declines, r.Decline)
			continue
		}
		runs = append(runs, a.guard(r, a.shareKeys(r.Saved, run)))
		r.Saved = nil // One relay would otherwise keep the bytes and the secrets of all in memory.
	}

	g.Log.Info("continuing the connections of the previous process", "connections", len(runs))
	for _, why := range slices.Sorted(maps.Keys(reasons)) {
		g.Log.Warn("resetting connections of the previous process", "connections", reasons[why], "why", why)
	}
	a.start(slices.Concat(declines, runs))
}

func (a *arrival) restoreSession(saved *carryover.Peer) {
	s := &session{peer: a.Peers.ByName(saved.Name), err: errors.New("the peer has been removed")}
	if s.peer != nil {
		s.legs, s.err = s.peer.Split.Restore(saved)
	}
	a.sessions[saved.Name] = s
}

// start lets the hosts' packets in, resets the streams that have no relay, and runs the relays. None may run earlier,
// because a stack that has yet to get a connection would reset it.
func (a *arrival) start(runs []func()) {
	for _, s := range a.stacks() {
		s.Thaw()
	}
	for _, s := range a.sessions {
		for _, leg := range s.legs {
			if leg != nil {
				leg.Close()
			}
		}
	}
	for _, run := range runs {
		if !a.Hosts.Go(run) { // The gateway is stopping already, which ends a relay at once.
			run()
		}
	}
	for _, s := range a.sessions {
		if s.err == nil {
			s.peer.Split.AcceptParked(func(client, server netip.AddrPort) bool { return a.Permits(s.peer, client, server, false) })
		}
	}
}

// guard returns a relay's function so that it ends with the gateway's split connections. The stack of a relay in packet
// mode ends that relay later, so the function does not wait for it.
func (a *arrival) guard(r *relay, run func()) func() {
	if owner := r.Saved.Owner; owner != carryover.Hosts && r.leg == nil {
		return func() { go run() }
	}
	return func() {
		defer context.AfterFunc(a.Hosts.Context(), r.Reset)()
		run()
	}
}

// offer asks a relay's owner to run it.
func (a *arrival) offer(r *relay) (run func(), err error) {
	saved := r.Saved
	if !a.permits(r) {
		return nil, errNotPermitted
	}
	if a.tables[saved.To] != a.savedTables[saved.To] {
		return nil, errTableChanged
	}

	switch saved.Owner {
	case carryover.Hosts:
		return a.offerToHosts(r)
	case carryover.Adoption:
		return a.Adoption.Resume(r.Resumed)
	case carryover.Forwarder:
		return a.Local.Resume(r.Resumed, nil)
	}

	served, err := a.TLS.Resume(saved)
	if err == nil {
		run, err = a.Local.Resume(r.Resumed, served.Check)
	}
	return served.Count(run), err
}

// permits applies the peers' allowed and reach settings, as the first packet of a new connection would.
func (a *arrival) permits(r *relay) bool {
	saved := r.Saved
	switch {
	case saved.Client.Stream != nil:
		return r.leg.Remote() == saved.Client.Stream.Remote && a.Permits(r.peer, saved.From, saved.To, false)
	case saved.Server.Stream != nil:
		remote := saved.Server.Stream.Remote
		return r.leg.Remote() == remote && a.Permits(r.peer, remote, saved.From, true)
	case saved.Owner == carryover.Adoption, saved.Owner == carryover.Terminator:
		return a.Permits(nil, saved.From, saved.To, false)
	}
	return true // The routes decide on each packet of a client at this end.
}

// offerToHosts is offer for a relay of split mode, or one to an adopted server at a site.
func (a *arrival) offerToHosts(r *relay) (func(), error) {
	release, ok := a.Hosts.ReserveResumed(r.Saved)
	if !ok {
		return nil, netstack.ErrFull
	}

	run, err := a.chooseOwner(r)
	if err != nil {
		release()
		return nil, err
	}
	return func() {
		defer release()
		run()
	}, nil
}

// chooseOwner gives a relay to the site if that has chosen its path. Any other needs only a splice.
func (a *arrival) chooseOwner(r *relay) (run func(), _ error) {
	if r.Saved.Race == nil {
		served, err := a.TLS.Resume(r.Saved)
		return served.Count(func() { a.Hosts.Splice(r.Client.Stream, r.Server.Stream) }), err
	}

	if a.Site != nil {
		run = a.Site.Resume(a.Hosts.Context(), r.Resumed)
	}
	if run == nil {
		return nil, errNotPermitted
	}
	return run, nil
}
