package deserted

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/host/hostconns"
	"sheaf/tunnel"
)

const (
	// The sockets are listed every slowScan, and every fastScan while a probe may be about to end.
	slowScan = time.Second
	fastScan = 25 * time.Millisecond
	// The pause after a scan is at least restFactor times as long as the scan, which bounds the CPU time on a large hub.
	restFactor = 10
	// maxSilence is how long a silent site is watched. A site probes at the start of its outage.
	maxSilence = 15 * time.Minute
)

// A Link describes the tunnel to a site.
type Link struct {
	// Address is the site's public address.
	Address netip.Addr
	// SilentSince is when the site began to owe an answer, or zero if it owes none.
	SilentSince time.Time
	// Heard is when the site's last frame arrived, or its tunnel last came up.
	Heard       time.Time
	MinRTT, RTT time.Duration
}

// A Site is a peer that has adopted servers. Two values for the same peer must be equal.
type Site interface {
	Name() string
	Link() Link
	// Listeners returns the addresses on this host at which the site has connections to adopted servers.
	Listeners() []netip.AddrPort
	// Ping returns nil once the site has answered.
	Ping(context.Context) error
	// Reset resets the site's connections to a listener, and returns their number.
	Reset(listener netip.AddrPort) int
}

// Config connects a Watcher to its gateway.
type Config struct {
	Sites func() []Site
	// Accepted is [hostconns.Accepted].
	Accepted func(port uint16, yield func(hostconns.Socket)) error
	Log      *slog.Logger
}

// A Watcher looks for the probes of silent sites.
type Watcher struct {
	cfg   Config
	woken chan struct{}

	// Run owns the fields below.
	groups map[path]*group
	pings  sync.WaitGroup
}

// A path leads from a subscriber's public addresses to a listener.
type path struct {
	subscriber netip.Prefix
	listener   netip.AddrPort
}

// subscriberOf returns the addresses that a host's other connections may have. With IPv6, those are its whole subnet.
func subscriberOf(a netip.Addr) netip.Prefix {
	const subnetBits = 64
	prefix, _ := a.Prefix(min(a.BitLen(), subnetBits)) // The length fits the address.
	return prefix
}

// New returns a Watcher, which does nothing until [Watcher.Wake] is called.
func New(cfg Config) *Watcher {
	return &Watcher{cfg: cfg, woken: make(chan struct{}, 1)}
}

// Wake makes the watcher look for silent sites. It must be called within some seconds after a site has gone silent.
// It does not block.
func (w *Watcher) Wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// Run watches until ctx ends. It has no timer while no site is silent.
func (w *Watcher) Run(ctx context.Context) {
	defer w.pings.Wait()
	for {
		select {
		case <-w.woken:
			w.watch(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// watch scans the sockets until no site is silent any longer.
func (w *Watcher) watch(ctx context.Context) {
	for {
		began := time.Now()
		w.regroup(began)
		if len(w.groups) == 0 {
			return
		}
		if err := w.scan(); err != nil {
			w.cfg.Log.Debug("cannot look for the sites that have fallen back", "err", err)
			w.groups = nil
			return
		}

		now := time.Now()
		pause := slowScan
		for _, g := range w.groups {
			w.judge(ctx, g, now)
			pause = min(pause, g.untilNextScan(now))
		}

		select {
		case <-time.After(max(pause, restFactor*time.Since(began))):
		case <-ctx.Done():
			return
		}
	}
}

// regroup keeps one group for each path that has a silent site, and gives it all sites on that path.
func (w *Watcher) regroup(now time.Time) {
	bySubscriber := map[netip.Prefix][]member{}
	for _, site := range w.cfg.Sites() {
		link := site.Link()
		isGone := !link.SilentSince.IsZero() && now.Sub(link.SilentSince) >= maxSilence
		if link.Address.IsValid() && !isGone {
			subscriber := subscriberOf(link.Address)
			bySubscriber[subscriber] = append(bySubscriber[subscriber], member{site, link})
		}
	}

	byPath := map[path][]member{}
	for subscriber, members := range bySubscriber {
		if !slices.ContainsFunc(members, member.isSilent) {
			continue
		}
		for _, m := range members {
			for _, listener := range m.site.Listeners() {
				p := path{subscriber, listener}
				byPath[p] = append(byPath[p], m)
			}
		}
	}
	maps.DeleteFunc(byPath, func(_ path, members []member) bool { return !slices.ContainsFunc(members, member.isSilent) })

	groups := make(map[path]*group, len(byPath))
	for p, members := range byPath {
		g := w.groups[p]
		if g == nil {
			g = newGroup(p.listener)
		}
		g.members = members
		groups[p] = g
	}
	w.groups = groups
}

// scan shows each group its sockets.
func (w *Watcher) scan() error {
	ports := map[uint16]bool{}
	for p := range w.groups {
		ports[p.listener.Port()] = true
	}
	for port := range ports {
		err := w.cfg.Accepted(port, func(s hostconns.Socket) {
			if g := w.groups[path{subscriberOf(s.Client.Addr()), s.Server}]; g != nil {
				g.see(time.Now(), s)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// judge acts on what a scan has shown of a group.
func (w *Watcher) judge(ctx context.Context, g *group, now time.Time) {
	// A site that comes back resets its probe. Both may have happened during the scan.
	for i, m := range g.members {
		g.members[i].link = m.site.Link()
	}

	for _, site := range g.takeDeserters(now) {
		if n := site.Reset(g.listener); n > 0 {
			w.cfg.Log.Warn("resetting a site's connections to an adopted server, because its devices have taken the direct path",
				"peer", site.Name(), "server", g.listener, "connections", n)
		}
	}
	for _, site := range g.takeUnasked(now) {
		w.pings.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, pingInterval)
			defer cancel()
			if site.Ping(ctx) == nil {
				g.noteAnswer(site)
			}
		})
	}
}

// LastSignOfLife returns when a site was last heard. The return of its tunnel counts too, although no frame may have
// followed, because the site then takes its outage for a gap and keeps its connections.
func LastSignOfLife(t *tunnel.PeerStatus, lastFrame time.Time) time.Time {
	if t.Connected && t.Since.After(lastFrame) {
		return t.Since
	}
	return lastFrame
}
