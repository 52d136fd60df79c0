// Package namewatch resolves the names of the peers' endpoints while the tunnel is up, to warn of one that
// leads into the tunnel. The tunnel itself resolves a name only when it cannot connect.
//
// A look-up may cross a paid link. The watcher therefore makes one when it first sees a name, a few a day, and
// a limited number for people who ask for the status.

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
	maxNames = 16
	interval = 6 * time.Hour
	// A request causes a look-up if the last one is minAge old, within a budget of requestBurst and then one
	// every requestInterval. It waits for requestWait, which is enough for an answer from the LAN.
	minAge          = 2 * time.Second
	requestBurst    = 30
	requestInterval = time.Hour
	requestWait     = 200 * time.Millisecond
	lookupTimeout   = time.Minute
)

// Config connects a Watcher to its gateway.
type Config struct {
	// Look returns the names of the endpoints by peer, and the present state of the tunnel.
	Look   func() (map[string]string, Tunnel)
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Report is called with a peer's problem, or "", whenever that changes.
	Report func(peer, problem string)
	Log    *slog.Logger
}

// A Watcher watches the names. Its methods do nothing on a nil receiver, and are safe for concurrent use.
type Watcher struct {
	cfg      Config
	requests chan chan struct{} // Run closes each channel when it has served the request.

	// These fields belong to Run.
	entries map[string]*entry
	budget  *rate.Limiter
}

type entry struct {
	name    string
	answers []netip.Addr
	asked   time.Time
	problem string
}

// New returns a watcher that starts to work with Run.
func New(cfg Config) *Watcher {
	return &Watcher{
		cfg: cfg, requests: make(chan chan struct{}), entries: map[string]*entry{},
		budget: rate.NewLimiter(rate.Every(requestInterval), requestBurst),
	}
}

// Run serves Poll and Refresh until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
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
func (w *Watcher) Poll() { w.send(nil) }

// Refresh looks the names up for somebody who is about to read the status.
func (w *Watcher) Refresh() {
	done := make(chan struct{})
	if w.send(done) {
		select {
		case <-done:
		case <-time.After(requestWait):
		}
	}
}

// send reports false if Run is busy.
func (w *Watcher) send(done chan struct{}) bool {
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

func (w *Watcher) update(ctx context.Context, requested bool) {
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
			w.cfg.Log.Warn("a peer's name resolves into the tunnel", "peer", peer, "why", problem, "fix", HubnameFix)
		}
	}
}

// follow adapts the entries to the configured names.
func (w *Watcher) follow(names map[string]string) {
	for peer, e := range w.entries {
		if names[peer] != e.name {
			delete(w.entries, peer)
			w.cfg.Report(peer, "")
		}
	}
	for peer, name := range names {
		if w.entries[peer] == nil && len(w.entries) < maxNames {
			w.entries[peer] = &entry{name: name}
		}
	}
}

// resolve makes the look-ups that are due. A failure leaves a name without addresses until the next one.
func (w *Watcher) resolve(ctx context.Context, requested bool) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var lookups sync.WaitGroup
	for _, e := range w.entries {
		age := time.Since(e.asked)
		if age >= interval || (requested && age >= minAge && w.budget.Allow()) {
			e.asked = time.Now()
			lookups.Go(func() { e.answers, _ = w.cfg.Lookup(ctx, "ip", e.name) })
		}
	}
	lookups.Wait()
}
