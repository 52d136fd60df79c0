package health

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// maxNames limits the peers that are watched. Further ones are ignored.
	maxNames       = 16
	lookupInterval = 6 * time.Hour
	// A request causes a look-up if the last one is minAge old, within a budget of requestBurst and then one
	// every requestInterval. It waits for requestWait, which is enough for an answer from the LAN.
	minAge          = 2 * time.Second
	requestBurst    = 30
	requestInterval = time.Hour
	requestWait     = 200 * time.Millisecond
	lookupTimeout   = time.Minute
)

// NameWatcherConfig connects a NameWatcher to its gateway.
type NameWatcherConfig struct {
	// Look returns the names of the endpoints by peer, and the present state of the tunnel.
	Look   func() (map[string]string, TunnelAddresses)
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Report is called with a peer's problem, or "", whenever that changes.
	Report func(peer, problem string)
	Log    *slog.Logger
}

// A NameWatcher watches the names of the peers' endpoints. Its methods do nothing on a nil receiver,
// and are safe for concurrent use.
type NameWatcher struct {
	cfg      NameWatcherConfig
	requests chan chan struct{} // Run closes each channel when it has served the request.

	// These fields belong to Run.
	entries map[string]*watchedName
	budget  *rate.Limiter
}

type watchedName struct {
	name    string
	answers []netip.Addr
	asked   time.Time
	problem string
}

// NewNameWatcher returns a watcher that starts to work with Run.
func NewNameWatcher(cfg NameWatcherConfig) *NameWatcher {
	return &NameWatcher{
		cfg: cfg, requests: make(chan chan struct{}), entries: map[string]*watchedName{},
		budget: rate.NewLimiter(rate.Every(requestInterval), requestBurst),
	}
}

// Run serves Poll and Refresh until ctx ends.
func (w *NameWatcher) Run(ctx context.Context) {
	for w != nil {
		select {
		case done := <-w.requests:
			w.update(ctx, done != nil)
			if done != nil {
				close(done)
			}
		case <-ctx.Done():
			return
		}
	}
}

// Poll starts the look-ups that are due. It must be called every few seconds, and does not block.
func (w *NameWatcher) Poll() { w.send(nil) }

// Refresh looks the names up for somebody who is about to read the status.
func (w *NameWatcher) Refresh() {
	done := make(chan struct{})
	if w.send(done) {
		select {
		case <-done:
		case <-time.After(requestWait):
		}
	}
}

// send reports false if Run is busy.
func (w *NameWatcher) send(done chan struct{}) bool {
	if w == nil {
		return false
	}
	select {
	case w.requests <- done:
		return true
	default:
		return false
	}
}

func (w *NameWatcher) update(ctx context.Context, requested bool) {
	names, tunnel := w.cfg.Look()
	w.follow(names)
	if len(tunnel.Remotes) > 0 { // Otherwise the tunnel makes its own look-ups, and reports their result.
		w.resolve(ctx, requested)
	}
	for peer, e := range w.entries {
		problem := tunnel.Problem(e.name, e.answers)
		if problem == e.problem {
			continue
		}
		e.problem = problem
		w.cfg.Report(peer, problem)
		if problem != "" {
			w.cfg.Log.Warn("a peer's name resolves into the tunnel", "peer", peer, "why", problem, "fix", EndpointNameFix)
		}
	}
}

// follow adapts the entries to the configured names.
func (w *NameWatcher) follow(names map[string]string) {
	for peer, e := range w.entries {
		if names[peer] != e.name {
			delete(w.entries, peer)
			w.cfg.Report(peer, "")
		}
	}
	for peer, name := range names {
		if w.entries[peer] == nil && len(w.entries) < maxNames {
			w.entries[peer] = &watchedName{name: name}
		}
	}
}

// resolve makes the look-ups that are due. A failure leaves a name without addresses until the next one.
func (w *NameWatcher) resolve(ctx context.Context, requested bool) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var lookups sync.WaitGroup
	for _, e := range w.entries {
		age := time.Since(e.asked)
		if age >= lookupInterval || (requested && age >= minAge && w.budget.Allow()) {
			e.asked = time.Now()
			lookups.Go(func() { e.answers, _ = w.cfg.Lookup(ctx, "ip", e.name) })
		}
	}
	lookups.Wait()
}
