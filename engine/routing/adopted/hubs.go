package adopted

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/adoption/steer"
	"sheaf/engine/routing/peers"
	"sheaf/tunnel"
)

var errNoHub = errors.New("the site has no hub")

// Hubs lists the peers that a site's settings_from key names. It is safe for concurrent use,
// and the zero value is empty.
type Hubs struct {
	list atomic.Pointer[[]*peers.Peer]
}

// Set replaces the list, and takes ownership of it.
func (h *Hubs) Set(list []*peers.Peer) { h.list.Store(&list) }

func (h *Hubs) all() []*peers.Peer {
	if list := h.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Has reports whether a peer is one of the hubs.
func (h *Hubs) Has(p *peers.Peer) bool { return slices.Contains(h.all(), p) }

// InUse returns the hub in use, or nil.
func (h *Hubs) InUse() *peers.Peer {
	for _, p := range h.all() {
		if !p.Role.Spare.Load() {
			return p
		}
	}
	return nil
}

// Forget deletes the recorded connection attempts to a server that is no longer reached through the tunnel, so that the
// hubs' health verdicts ignore them.
func (h *Hubs) Forget(server netip.AddrPort) {
	for _, p := range h.all() {
		p.Attempts.ForgetServer(server)
	}
}

// Link implements [steer.Hub].
func (h *Hubs) Link() steer.Link {
	p := h.InUse()
	if p == nil {
		return steer.Link{Down: true}
	}
	t := p.Tunnel.Status()
	link := steer.Link{Link: stateOf(p, &t), Since: t.Since, Attempts: p.Attempts.Recent(p.Clock.Now())}
	if t.Remote != nil {
		link.Remote, _ = netip.ParseAddrPort(t.Remote.String())
	}
	return link
}

// State implements [steer.Hub].
func (h *Hubs) State() pathrace.Link {
	p := h.InUse()
	if p == nil {
		return pathrace.Link{Down: true}
	}
	return stateOf(p, new(p.Tunnel.Status()))
}

func stateOf(p *peers.Peer, t *tunnel.PeerStatus) pathrace.Link {
	fault := p.Fault()
	messages := p.Lanes[tunnel.ClassMessages]
	link := pathrace.Link{
		Down: fault != nil, Shutdown: errors.Is(fault, tunnel.ReasonShutdown) && len(p.Equivalents()) == 1,
		RTT: pathrace.PlausibleRTT(t.RTT, messages.MinRTT()), Heard: messages.LastHeard(),
	}
	if wait := time.Until(t.BackBy); wait > 0 {
		link.BackBy = p.Clock.Now() + wait
	}
	if t.Connected {
		link.UpSince = p.Clock.Now() - time.Since(t.Since)
	}
	return link
}

// Ping implements [steer.Hub].
func (h *Hubs) Ping(ctx context.Context) error {
	p := h.InUse()
	if p == nil {
		return errNoHub
	}
	_, err := p.Lanes[tunnel.ClassMessages].Ping(ctx)
	return err
}
