package adoptrelay

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/status"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
)

// settleTimeout is how long a start or a reload waits for the addresses of a new name.
const settleTimeout = 3 * time.Second

// Config connects a Hub to the rest of the gateway.
type Config struct {
	// Start is the configuration at start-up, whose [[tls]], [[upstream]] and [terminate] tables are in effect.
	Start *config.Config
	// File is the path that stores the addresses of host names. Proofs is the directory that stores the proofs of
	// client certificates. Either may be empty.
	File, Proofs string
	Network      Network
	Stack        netstack.StackConfig
	// KeyLog receives the session keys of the connections that the hub decrypts.
	KeyLog io.Writer

	// SiteOf returns the only site that can send from an address, or nil.
	SiteOf func(client netip.Addr) *Site
	// Owner is [netstack.TerminateConfig.Owner].
	Owner func(client netip.Addr) string
	// IsOwn reports whether an address belongs to this host.
	IsOwn func(netip.Addr) bool
	Log   *slog.Logger
}

// A Hub serves the adopted servers of all sites. It is safe for concurrent use.
type Hub struct {
	cfg   Config
	names *nameTable
	relay relay
	// proofs is nil in the slim build.
	proofs *clientcert.ProofStore
	// added is signalled when an entry is added or removed.
	added chan struct{}

	// publishMu serialises the calls of a Listener, and guards published. It is taken before the gateway's locks.
	publishMu sync.Mutex
	published []netip.AddrPort

	// mu guards the fields below, the entries and the changes of all sites. It is taken after the roster's lock.
	mu      sync.Mutex
	current *config.Config
	entries map[string]*entry
	// isStale is set if a target has changed since the last call of a Listener.
	isStale bool
}

// New returns a hub that adopts nothing yet.
func New(cfg Config) *Hub {
	h := &Hub{cfg: cfg, current: cfg.Start, entries: map[string]*entry{}, added: make(chan struct{}, 1)}
	h.relay.started = make(chan struct{})
	if netstack.HasStack {
		h.proofs = clientcert.NewProofStore(cfg.Proofs, cfg.Log)
	}
	var err error
	if h.names, err = openNameTable(cfg.File, cfg.Network.Lookup); err != nil {
		cfg.Log.Warn("starting without the stored addresses of the adopted servers", "err", err)
	}
	return h
}

// Configure applies the [[adoption]] tables of a configuration, unless it is the current one.
func (h *Hub) Configure(cfg *config.Config) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if cfg == h.current {
		return
	}
	h.current = cfg
	for _, e := range h.entries {
		h.isStale = h.update(e) || h.isStale
		e.isCut = false
		if e.hasStandIn() {
			e.standIn.Poll()
			e.standIn.Retry()
		}
	}
}

// Identify sets the fingerprints of a site's tunnel keys. keys is empty if the site has been removed.
// The proofs that the site has under other keys are deleted. Identify must be called before [Hub.Assign].
func (h *Hub) Identify(s *Site, keys []string) {
	if netstack.HasStack {
		s.proofs.Store(h.proofs.Follow(s.proofs.Load(), keys))
	}
}

// Assign gives a site the entries of its adopt key, which must be in their standard spelling.
// It returns the servers that the site's settings must list. A server that the site no longer adopts stays reachable
// for the delay, which must cover the wait before the hub sends those settings, and [HandoverTime].
func (h *Hub) Assign(s *Site, servers []string, delay time.Duration) (adopted []config.AdoptedServer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(servers) == 0 && len(s.entries) == 0 {
		return nil
	}
	previous := s.entries
	s.entries = nil
	for _, server := range servers {
		s.entries = append(s.entries, h.acquire(server))
	}
	for _, e := range previous {
		h.release(e)
	}
	targets := targetsOf(s.entries)
	if len(targets) > settings.MaxAdopted {
		for _, t := range targets[settings.MaxAdopted:] {
			t.entry.isCut = true
		}
		targets = targets[:settings.MaxAdopted]
	}
	h.grant(s, targets, delay)
	for _, t := range targets {
		adopted = append(adopted, config.AdoptedServer{Server: t.server, TLS: t.hasKeys})
	}
	return adopted
}

// targetsOf returns one target for each address. If several entries have the same address, an entry with a certificate
// wins.
func targetsOf(entries []*entry) (all []*target) {
	for _, e := range entries {
		for _, t := range e.targets {
			i := slices.IndexFunc(all, func(other *target) bool { return other.server == t.server })
			if i < 0 {
				all = append(all, t)
			} else if all[i].standIn == nil && t.standIn != nil {
				all[i] = t
			}
		}
	}
	return all
}

// acquire returns a server's entry, which it creates if necessary, and counts one more site for it.
// The caller holds mu.
func (h *Hub) acquire(server string) *entry {
	e := h.entries[server]
	if e == nil {
		e = newEntry(server)
		h.entries[server] = e
		h.update(e)
		h.signal()
	}
	e.sites++
	return e
}

// release undoes acquire. The caller holds mu.
func (h *Hub) release(e *entry) {
	e.sites--
	if e.sites == 0 {
		delete(h.entries, e.server)
		h.signal()
	}
}

func (h *Hub) signal() {
	select {
	case h.added <- struct{}{}:
	default:
	}
}

// Servers returns the addresses that any site has, in ascending order.
func (h *Hub) Servers() (all []netip.AddrPort) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.entries {
		all = append(all, e.addresses()...)
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

// hosts returns the names whose addresses are needed.
func (h *Hub) hosts() (all []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.entries {
		all = append(all, e.host)
		if r := h.resolveSoleName(e); r != nil {
			all = append(all, r.name)
		}
		if setkeys.AdoptionOf(h.current, e.server).To != "" {
			all = append(all, setkeys.PublicHost(h.current))
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(host string) bool { return !isName(host) })
}

// A Listener is called when the result of [Hub.Servers] has changed, or how the hub serves one of those servers.
// It must call [Hub.Assign] for all sites again.
type Listener func()

// Settle looks up the names that have no addresses yet, and returns when the sites have been offered the result.
// It waits only briefly for the DNS. The caller must hold none of the locks that the listener takes.
func (h *Hub) Settle(ctx context.Context, listener Listener) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	h.refresh(ctx, h.names.IsNew, listener)
}

// refresh looks up the names that are due, and calls the listener if the servers have changed.
func (h *Hub) refresh(ctx context.Context, isDue func(host string) bool, listener Listener) {
	h.names.Refresh(ctx, slices.DeleteFunc(h.hosts(), func(host string) bool { return !isDue(host) }))
	h.publishMu.Lock()
	defer h.publishMu.Unlock()
	if err := h.names.Keep(h.hosts()); err != nil {
		h.cfg.Log.Warn("cannot store the addresses of the adopted servers", "err", err)
	}
	changed := h.updateAll()
	if servers := h.Servers(); changed || !slices.Equal(servers, h.published) {
		h.published = servers
		listener()
	}
}

// updateAll updates the entries, and reports whether any target has changed since its last call.
func (h *Hub) updateAll() (changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	changed = h.isStale
	h.isStale = false
	for _, e := range h.entries {
		changed = h.update(e) || changed
	}
	return changed
}

// Run keeps the names' addresses and the certificates up to date until ctx ends. No timer wakes it while no server is
// adopted.
func (h *Hub) Run(ctx context.Context, listener Listener) {
	if netstack.HasStack {
		h.proofs.Sweep()
	}
	var rechecks sync.WaitGroup
	defer rechecks.Wait()
	polls := time.Tick(tlsterm.PollInterval) // A look-up or a new entry must not postpone the next poll.
	var lookups <-chan time.Time
	for isDue := func(string) bool { return true }; ctx.Err() == nil; {
		h.refresh(ctx, isDue, listener)
		if lookups == nil && !h.isEmpty() {
			lookups = time.After(lookupInterval)
		}
		isDue = h.names.IsNew
		if h.await(ctx, polls, lookups, &rechecks) {
			lookups = nil
			isDue = func(string) bool { return true }
		}
	}
}

// await polls the certificates until ctx ends, the entries change or the look-ups are due. It reports true in the last
// case. The handshakes that it starts run in the group rechecks.
func (h *Hub) await(ctx context.Context, polls, lookups <-chan time.Time, rechecks *sync.WaitGroup) (due bool) {
	for {
		var poll <-chan time.Time
		if !h.isEmpty() {
			poll = polls
		}
		select {
		case <-poll:
			if !netstack.HasStack {
				continue
			}
			for _, s := range h.standIns() {
				s.Poll()
				s.EndDetours()
				s.Recheck(ctx, rechecks)
			}
			h.proofs.Save()
		case <-lookups:
			return true
		case <-h.added:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

func (h *Hub) isEmpty() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.entries) == 0
}

func (h *Hub) standIns() (all []*tlsterm.StandIn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.entries {
		if e.hasStandIn() {
			all = append(all, e.standIn)
		}
	}
	return all
}

// Report adds the entries and their TLS servers to a status.
func (h *Hub) Report(s *status.Gateway) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, server := range slices.Sorted(maps.Keys(h.entries)) {
		e := h.entries[server]
		out := e.status()
		if e.hasStandIn() {
			var tls status.TLSServer
			tls, out.UsesCopy = e.standIn.Status()
			e.standIn.Report(&out)
			s.TLSServers = append(s.TLSServers, tls)
			out.TLS = true
		}
		s.Adopted = append(s.Adopted, out)
	}
}
