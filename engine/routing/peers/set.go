package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/bill/ledger"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/limit"
	"sheaf/engine/status"
	"sheaf/tunnel"
	"sheaf/tunnel/registry"
)

type (
	// Registry indexes the peers by name, key and address.
	Registry = registry.Registry[tunnel.Fingerprint, *Peer]
	// Route leads a prefix to a peer.
	Route = registry.Route[*Peer]
	// A Factory creates a peer whose lanes are not running yet.
	Factory func(name string, link *tunnel.Peer) *Peer
)

// Set runs the lanes of the peers in the gateway's registry.
type Set struct {
	*Registry
	// Bills has a bill for each configured peer. Every look at a peer's totals updates it.
	Bills *ledger.Ledger

	// adoption serves the peers' adopted servers. It may be nil.
	adoption *adoptrelay.Hub
	memory   *limit.ProcessBudget
	log      *slog.Logger
	lanes    sync.WaitGroup
	// tunnelNetworks holds the networks of the tunnel addresses.
	tunnelNetworks atomic.Pointer[[]netip.Prefix]
	ownBasis       atomic.Pointer[basis]

	// sumMu guards former, and is taken before mu. It is held for a whole sum. Otherwise a sum could
	// read a peer after former has stored its counters, and the next sum would be smaller.
	sumMu sync.Mutex
	// former holds the counters of removed peers, so that their sum never decreases.
	former Sum

	// mu guards the fields below.
	mu sync.Mutex
	// running is the context of all lanes. It is nil before Start and after Wait.
	running context.Context
	// stop ends the lanes of each peer that has been started.
	stop map[*Peer]context.CancelFunc
	// active holds the peers whose lanes run. The others have never been seen, and have no traffic.
	active map[*Peer]struct{}
	// leaving holds the removed peers whose lanes have not been stopped yet.
	leaving []*Peer
	// removed holds the traffic of former peers, so that the totals never decrease.
	removed status.Totals
}

// NewSet returns a set that keeps its peers in r, and reports their number to memory. The relay for their adopted
// servers may be nil.
func NewSet(r *Registry, memory *limit.ProcessBudget, adoption *adoptrelay.Hub, log *slog.Logger) *Set {
	return &Set{Registry: r, Bills: ledger.New(log), memory: memory, adoption: adoption, log: log}
}

// put registers a peer or replaces its keys. A new peer carries nothing until it is configured.
func (s *Set) put(name string, keys []tunnel.Fingerprint, link *tunnel.Peer, newPeer Factory) error {
	p := s.ByName(name)
	if p == nil {
		p = newPeer(name, link)
		p.ledger = s.Bills
		p.IsBehindPeer = func(a netip.Addr) bool { return s.ByAddr(a) != nil }
	}
	return s.Put(name, keys, p)
}

// remove unregisters a peer. Its lanes run until Configure is called, which lets the tunnel end them
// first and report to the peer that its key was revoked.
func (s *Set) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.ByName(name)
	if p == nil {
		return
	}
	s.Remove(name)
	delete(s.active, p)
	s.leaving = append(s.leaving, p)
	p.AddTotals(&s.removed)
	s.Bills.Remove(name)
	if s.adoption != nil {
		s.adoption.Assign(&p.Adopted, nil, 0)
		s.adoption.Identify(&p.Adopted, nil)
	}
	s.log.Info("peer removed", "peer", name)
}

// Configure applies the limits and tariffs of the given peers, which must be registered. It starts the lanes
// of new peers and stops those of removed ones.
func (s *Set) Configure(cfg *config.Config, peers []config.Peer) (all error) {
	s.stopLeaving()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory.SetPeers(s.Len())
	s.registerBills(cfg, peers)
	if s.adoption != nil {
		s.adoption.Configure(cfg)
	}
	var rollout settings.Rollout
	fleet := settings.Encode(cfg.Sites, setkeys.WithRoutes(cfg, nil, new(config.Peer)))
	fleetBasis := basisOf(sitekeys.Overlay(cfg.Sites, nil))
	for i := range peers {
		p := s.ByName(peers[i].Name)
		document := fleet
		siteBasis := fleetBasis
		own := s.siteTable(cfg, &peers[i], p, rollout.Delay())
		if own != nil || setkeys.AccessOf(cfg, nil).At(&peers[i]).OmitsRoutes() {
			document = settings.Encode(cfg.Sites, setkeys.WithRoutes(cfg, own, &peers[i]))
			siteBasis = basisOf(sitekeys.Overlay(cfg.Sites, own))
		}
		p.followSiteSettings(siteBasis)
		rollout.Offer(&p.Settings, document)
		all = errors.Join(all, p.Configure(cfg, &peers[i]))
		if s.startPeer(p) {
			s.log.Info("peer added", "peer", p.Name)
		}
	}
	return all
}

// stopLeaving stops the lanes of the removed peers, and keeps their counters.
func (s *Set) stopLeaving() {
	s.mu.Lock()
	none := len(s.leaving) == 0
	s.mu.Unlock()
	if none {
		return // Adding a peer must not wait for a running sum.
	}
	s.sumMu.Lock()
	defer s.sumMu.Unlock()
	s.mu.Lock()
	leaving := s.leaving
	s.leaving = nil
	for _, p := range leaving {
		if stop := s.stop[p]; stop != nil {
			stop()
			delete(s.stop, p)
		}
	}
	s.mu.Unlock()
	s.former.Add(leaving)
	for _, p := range leaving {
		p.AddTotals(new(status.Totals)) // This bills the disconnection.
	}
}

// Sum returns the counters of all present and former peers.
func (s *Set) Sum() *Sum {
	s.sumMu.Lock()
	defer s.sumMu.Unlock()
	s.mu.Lock()
	peers := slices.AppendSeq(slices.Clone(s.leaving), maps.Keys(s.active))
	s.mu.Unlock()
	sum := s.former.Counters()
	sum.Add(peers)
	return sum
}

// Start runs the lanes of all present and future peers until ctx ends. They then tell the peers that the gateway stops.
func (s *Set) Start(ctx context.Context) {
	running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { cancel(tunnel.ReasonShutdown) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = running
	s.stop = map[*Peer]context.CancelFunc{}
	s.active = map[*Peer]struct{}{}
	for _, p := range s.Sorted() {
		s.startPeer(p)
	}
}

// startPeer starts a configured peer's lanes once, and reports whether it did. The caller holds mu.
func (s *Set) startPeer(p *Peer) bool {
	if s.running == nil || s.stop[p] != nil || p.Reach.Load() == nil {
		return false
	}
	ctx, stop := context.WithCancel(s.running)
	s.stop[p] = stop
	p.Tunnel.AfterActive(func() { s.runLanes(ctx, p) })
	return true
}

// runLanes gives a peer its goroutines, unless it has been removed or the gateway has stopped.
func (s *Set) runLanes(ctx context.Context, p *Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil || s.ByName(p.Name) != p {
		return
	}
	s.active[p] = struct{}{}
	for _, l := range p.Lanes {
		s.lanes.Go(func() { l.Run(ctx) })
	}
}

// IsActive reports whether the peer's lanes run.
func (s *Set) IsActive(p *Peer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.active[p]
	return ok
}

// Active returns the peers whose lanes run.
func (s *Set) Active() []*Peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.active))
}

// shutdownTimeout is how long shutdown waits for a lane that is busy with a frame. The ports are
// closed by then, so the lane can finish harmlessly in the background.
const shutdownTimeout = 500 * time.Millisecond

// Wait waits for the lanes to return after their context has ended.
func (s *Set) Wait() {
	s.mu.Lock()
	s.running = nil
	s.mu.Unlock()
	done := make(chan struct{})
	go func() {
		s.lanes.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(shutdownTimeout):
	}
}

// Find looks up a name that a user entered.
func (s *Set) Find(name string) (*Peer, error) {
	if p := s.ByName(name); p != nil {
		return p, nil
	}
	const maxListed = 10
	var names []string
	for _, p := range s.Sorted() {
		names = append(names, p.Name)
	}
	if more := len(names) - maxListed; more > 0 {
		names = append(names[:maxListed], fmt.Sprintf("and %d more", more))
	}
	return nil, fmt.Errorf("no peer %q; the gateway has %s", name, cmp.Or(strings.Join(names, ", "), "none"))
}

// Sorted returns the peers by name.
func (s *Set) Sorted() []*Peer {
	all := s.All()
	slices.SortFunc(all, func(a, b *Peer) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Totals returns the packet, link and set-up bytes of all present and former peers.
func (s *Set) Totals() status.Totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.removed
	for p := range s.active {
		p.AddTotals(&t)
	}
	return t
}

// Ready returns an error if the gateway dials peers and none is up. A gateway that only listens is
// always ready, because a load balancer would otherwise never send it a peer.
func (s *Set) Ready() (err error) {
	for _, p := range s.All() {
		switch link := p.Tunnel.Status(); {
		case link.Connected && p.Fault() == nil:
			return nil
		case link.Endpoint != "":
			err = errors.New("no peer is up")
		}
	}
	return err
}

// ForTunnel presents the set as a [tunnel.Registry], so that the tunnel has no list of its own.
func (s *Set) ForTunnel(newPeer Factory) tunnel.Registry { return tunnelView{s, newPeer} }

type tunnelView struct {
	set     *Set
	newPeer Factory
}

func (v tunnelView) Put(name string, keys []tunnel.Fingerprint, link *tunnel.Peer) error {
	return v.set.put(name, keys, link, v.newPeer)
}

func (v tunnelView) Remove(name string)                        { v.set.remove(name) }
func (v tunnelView) ByName(name string) *tunnel.Peer           { return linkOf(v.set.ByName(name)) }
func (v tunnelView) ByKey(key tunnel.Fingerprint) *tunnel.Peer { return linkOf(v.set.ByKey(key)) }
func (v tunnelView) Len() int                                  { return v.set.Len() }

func (v tunnelView) All() []*tunnel.Peer {
	peers := v.set.All()
	links := make([]*tunnel.Peer, len(peers))
	for i, p := range peers {
		links[i] = p.Tunnel
	}
	return links
}

func linkOf(p *Peer) *tunnel.Peer {
	if p == nil {
		return nil
	}
	return p.Tunnel
}
