package adoptrelay

import (
	"context"
	"errors"

	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

// This file carries the relayed connections, and what the hub has learnt about their devices, over a restart.

var errNotAdopted = errors.New("the server is no longer adopted for the site, or no longer with its certificate")

// Stack returns the stack in which the devices' connections end, or nil if it has not been opened.
func (h *Hub) Stack() *netstack.Stack { return h.relay.stack.Load() }

// OpenStack is like Stack, but opens the stack if necessary.
func (h *Hub) OpenStack() (*netstack.Stack, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	err := h.openStack()
	return h.Stack(), err
}

// Resume returns the function that runs a relay of the hub's previous process. After an error, the caller must decline
// the relay.
func (h *Hub) Resume(r *netstack.Resumed) (func(), error) {
	saved := r.Saved
	g := h.grantFor(saved.From, saved.To)
	if g == nil || g.hasEnded() {
		return nil, errNotAdopted
	}
	t := g.target.Load()
	if !t.isRelayed || (saved.Server.TLS != nil && t.standIn == nil) {
		return nil, errNotAdopted
	}

	ctx := g.ctx
	done := func() {}
	if device := h.deviceOf(g, saved.From, nil); t.standIn != nil && device != nil && saved.Way != nil {
		var err error
		if ctx, done, err = t.standIn.Resume(ctx, device, r); err != nil {
			return nil, err
		}
	}

	run, err := h.Stack().Resume(r, nil)
	if err != nil {
		done()
		return nil, err
	}
	if saved.Client.TLS != nil && t.standIn != nil {
		run = t.standIn.Count(run)
	}
	return func() {
		defer done()
		defer context.AfterFunc(ctx, r.Reset)()
		run()
	}, nil
}

// Save returns what the hub has learnt about the devices of a site that has the given name.
func (s *Site) Save(name string) (all []carryover.Grant) {
	for _, g := range s.all() {
		if s.StandsIn(g.server) {
			saved := carryover.Grant{Site: name, Server: g.server}
			g.tls.Save(&saved)
			all = append(all, saved)
		}
	}
	return all
}

// Restore undoes Save for one server, unless the site no longer has that.
func (s *Site) Restore(saved *carryover.Grant) {
	if s.StandsIn(saved.Server) {
		s.find(saved.Server).tls.Restore(saved)
	}
}
