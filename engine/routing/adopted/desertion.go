package adopted

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/adoption/deserted"
	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split/conntrack"
	"sheaf/tunnel"
)

// NewDesertionWatcher returns the part of a hub that ends the connections of devices that have fallen back. It calls
// reset for those in packet mode.
func NewDesertionWatcher(
	set *peers.Set, router *routes.Router, reset func(conntrack.Conn), log *slog.Logger,
) *deserted.Watcher {
	sites := func() (all []deserted.Site) {
		for _, p := range set.Active() {
			if p.Adopted.HasAny() {
				all = append(all, adoptingSite{peer: p, router: router, reset: reset})
			}
		}
		return all
	}
	return deserted.New(deserted.Config{Sites: sites, Accepted: hostconns.Accepted, Log: log})
}

// HasSilentSite reports whether a site with adopted servers may owe an answer.
func HasSilentSite(set *peers.Set) bool {
	for _, site := range set.Active() {
		if !site.Adopted.HasAny() {
			continue
		}
		if site.Lanes[tunnel.ClassMessages].IsDown() || site.Split.HeartbeatOverdue() > 0 {
			return true
		}
	}
	return false
}

// An adoptingSite is a [deserted.Site].
type adoptingSite struct {
	peer   *peers.Peer
	router *routes.Router
	reset  func(conntrack.Conn)
}

func (s adoptingSite) Name() string { return s.peer.Name }

func (s adoptingSite) Link() deserted.Link {
	t := s.peer.Tunnel.Status()
	messages := s.peer.Lanes[tunnel.ClassMessages]
	lastFrame := time.Now().Add(messages.LastHeard() - s.peer.Clock.Now())
	link := deserted.Link{
		Heard:  deserted.LastSignOfLife(&t, lastFrame),
		MinRTT: messages.MinRTT(),
		RTT:    pathrace.PlausibleRTT(t.RTT, messages.MinRTT()),
	}
	if !t.Connected {
		link.SilentSince = t.Since
	} else if overdue := s.peer.Split.HeartbeatOverdue(); overdue > 0 {
		link.SilentSince = time.Now().Add(-overdue)
	}
	if t.Remote != nil {
		remote, _ := netip.ParseAddrPort(t.Remote.String()) // A site without a valid address is not watched.
		link.Address = remote.Addr().Unmap().WithZone("")
	}
	return link
}

func (s adoptingSite) Listeners() (all []netip.AddrPort) {
	p := s.peer
	for _, server := range p.Adopted.Servers() {
		listener, _ := p.Adopted.Backend(server)
		if s.router.IsOwn(listener.Addr()) && (p.Split.HasClients(server) || p.PacketMode.HasClients(server)) {
			all = append(all, listener)
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

func (s adoptingSite) Ping(ctx context.Context) error {
	_, err := s.peer.Lanes[tunnel.ClassMessages].Ping(ctx)
	return err
}

func (s adoptingSite) Reset(listener netip.AddrPort) (n int) {
	p := s.peer
	for _, server := range p.Adopted.Servers() {
		if backend, _ := p.Adopted.Backend(server); backend != listener {
			continue
		}
		n += p.Split.ResetClients(server)
		for _, c := range p.PacketMode.TakeClients(p.Clock.Now(), server) {
			s.reset(c)
			n++
		}
	}
	return n
}
