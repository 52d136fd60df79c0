package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/engine/internal/peerdir"
	"sheaf/tunnel"
)

// roster applies the [[peer]] tables and the peer files to the tunnel, the lanes and the routes.
type roster struct {
	// path is the peer directory, or empty if there is none.
	path     string
	tunnel   *tunnel.Tunnel
	peers    *peerSet
	routes   *routeEditor
	failover *failover
	log      *slog.Logger
	faults   peerdir.Report

	// mu serialises changes and guards the fields below.
	mu  sync.Mutex
	cfg *Config
	dir *peerdir.Dir
	// unrouted holds the errors of file peers whose routes could not all be installed.
	unrouted map[string]error
}

// newRoster reads the peer files. Nothing is applied until start is called.
func newRoster(cfg *Config, own tunnel.Fingerprint, log *slog.Logger) (*roster, error) {
	dir, err := openPeerDir(cfg, own)
	if err != nil {
		return nil, err
	}
	return &roster{path: cfg.PeersDir, log: log, cfg: cfg, dir: dir, unrouted: map[string]error{}}, nil
}

// all returns the peers of the tables and the files. After start, the caller holds mu.
func (r *roster) all() []Peer { return slices.Concat(r.cfg.Peers, r.dir.Peers()) }

// start configures the peers, which the tunnel must have been created with.
func (r *roster) start(t *tunnel.Tunnel, peers *peerSet, routes *routeEditor, f *failover) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tunnel, r.peers, r.routes, r.failover = t, peers, routes, f
	return r.configure(r.all(), nil)
}

// reload replaces the key and the tables, and reads the files again. If applied is false, nothing
// has changed.
func (r *roster) reload(cfg *Config, key tunnel.Key) (applied bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	cfg = new(*cfg)
	cfg.Listen = r.cfg.Listen // The peers must suit the sockets that are open.
	index, err := config.NewPeerIndex(cfg, key.Fingerprint())
	if err != nil {
		return false, err
	}
	r.cfg = cfg
	r.dir.Reload(index)
	all := r.all()
	if err = r.tunnel.Reload(key, config.TunnelPeers(all)); errors.Is(err, tunnel.ErrClosed) {
		return false, err
	}
	var previous []netip.Prefix
	for route := range r.peers.Routes {
		previous = append(previous, route.Prefix)
	}
	clear(r.unrouted)
	return true, errors.Join(err, r.configure(all, previous))
}

// apply changes only the given peers. The caller holds mu.
func (r *roster) apply(c peerdir.Change) error {
	names := slices.Clone(c.Remove)
	for i := range c.Put {
		names = append(names, c.Put[i].Name)
	}
	var previous []netip.Prefix
	for _, name := range names {
		previous = append(previous, r.peers.Allowed(r.peers.ByName(name))...)
		delete(r.unrouted, name)
	}
	if err := r.tunnel.Update(config.TunnelPeers(c.Put), c.Remove); err != nil {
		return err
	}
	return r.configure(c.Put, previous)
}

// configure gives registered peers their limits and routes, and deletes the previous routes that
// none of them needs. Deleting comes last, so that no packet escapes by another route in between.
// The errors of file peers are reported as faults instead of being returned. The caller holds mu.
func (r *roster) configure(peers []Peer, previous []netip.Prefix) error {
	r.failover.configure(peers)
	errs := []error{r.peers.configure(r.cfg, peers)}
	for i := range peers {
		switch name, err := peers[i].Name, r.routes.put(&peers[i]); {
		case err == nil:
		case r.dir.Has(name):
			r.unrouted[name] = fmt.Errorf("%s: %w", config.PeerPath(r.path, name), err)
		default:
			errs = append(errs, err)
		}
	}
	r.faults.Set(slices.AppendSeq(r.dir.Faults(), maps.Values(r.unrouted)), r.log)
	return errors.Join(append(errs, r.routes.prune(previous, peers))...)
}

// watch applies changes in the peer directory until ctx ends.
func (r *roster) watch(ctx context.Context) {
	if r.path == "" {
		return
	}
	defer r.saveRecord()
	for tick := time.Tick(peerdir.PollInterval); ; {
		r.saveRecord()
		select {
		case <-tick:
			r.poll()
		case <-ctx.Done():
			return
		}
	}
}

func (r *roster) poll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, scanned := r.dir.Poll(); scanned {
		if err := r.apply(c); err != nil && !errors.Is(err, tunnel.ErrClosed) {
			r.log.Error("cannot apply a change in the peer directory", "err", err)
		}
	}
}

func (r *roster) saveRecord() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.dir.SaveRecord(); err != nil {
		r.log.Warn("cannot record which peer files are in effect", "err", err)
	}
}

// sync applies the file of one peer, or its absence, without waiting for the next poll.
func (r *roster) sync(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.syncLocked(name)
}

func (r *roster) syncLocked(name string) error {
	if r.path == "" {
		return ErrNoPeersDir
	}
	c, err := r.dir.Sync(name)
	err = errors.Join(err, r.apply(c))
	return errors.Join(err, r.unrouted[name])
}

// lookup returns the settings of a peer, which must not be modified, or nil. It reads the peer's
// file first, because another hub may just have written it.
func (r *roster) lookup(name string) *Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dir.Lookup(name) == nil {
		_ = r.syncLocked(name) // A bad file is reported as a fault.
	}
	return r.dir.Lookup(name)
}

func (r *roster) add(p *Peer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dir.Create(p, r.syncLocked)
}
