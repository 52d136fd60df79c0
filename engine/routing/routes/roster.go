package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/routing/peers"
	"sheaf/tunnel"
)

// Roster applies the [[peer]] tables and the peer files to the tunnel, the lanes and the routes.
type Roster struct {
	// path is the peer directory, or empty if there is none.
	path     string
	tunnel   *tunnel.Tunnel
	peers    *peers.Set
	routes   *Editor
	failover *Failover
	log      *slog.Logger
	faults   peerdir.Report

	// mu serialises changes and guards the fields below.
	mu  sync.Mutex
	cfg *config.Config
	dir *peerdir.Dir
	// unrouted holds the errors of file peers whose routes could not all be installed.
	unrouted map[string]error
}

// NewRoster reads the peer files. Nothing is applied until Start is called.
func NewRoster(cfg *config.Config, own tunnel.Fingerprint, log *slog.Logger) (*Roster, error) {
	dir, err := peerdir.OpenFor(cfg, own)
	if err != nil {
		return nil, err
	}
	return &Roster{path: cfg.PeersDir, log: log, cfg: cfg, dir: dir, unrouted: map[string]error{}}, nil
}

// All returns the peers of the tables and the files. After Start, the caller holds mu.
func (r *Roster) All() []config.Peer { return slices.Concat(r.cfg.Peers, r.dir.Peers()) }

// Current returns the configuration and the peers that are in effect, which must not be modified.
func (r *Roster) Current() (*config.Config, []config.Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cfg, r.All()
}

// Start configures the peers, which the tunnel must have been created with.
func (r *Roster) Start(t *tunnel.Tunnel, set *peers.Set, editor *Editor, f *Failover) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tunnel = t
	r.peers = set
	r.routes = editor
	r.failover = f
	return r.configure(r.All(), nil)
}

// Reload replaces the key and the tables, and reads the files again. If applied is false, nothing
// has changed.
func (r *Roster) Reload(cfg *config.Config, key tunnel.Key) (applied bool, err error) {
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
	all := r.All()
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
func (r *Roster) apply(c peerdir.Change) error {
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
func (r *Roster) configure(peers []config.Peer, previous []netip.Prefix) error {
	r.failover.Configure(peers)
	errs := []error{r.peers.Configure(r.cfg, peers)}
	for i := range peers {
		if warning := r.dir.Warning(peers[i].Name); warning != "" {
			r.log.Warn("deprecated configuration", "warning", warning)
		}
		switch name, err := peers[i].Name, r.routes.Put(&peers[i]); {
		case err == nil:
		case r.dir.Has(name):
			r.unrouted[name] = fmt.Errorf("%s: %w", tabledir.Path(r.path, name), err)
		default:
			errs = append(errs, err)
		}
	}
	r.faults.Set(slices.AppendSeq(r.dir.Faults(), maps.Values(r.unrouted)), r.log)
	return errors.Join(append(errs, r.routes.Prune(previous, peers))...)
}

// Reassign offers all peers their settings again, after the addresses of their adopted servers have changed.
func (r *Roster) Reassign() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.peers.Configure(r.cfg, r.All())
}

// Watch applies changes in the peer directory until ctx ends.
func (r *Roster) Watch(ctx context.Context) {
	if r.path == "" {
		return
	}
	defer r.saveRecord()
	for tick := time.Tick(peerdir.PollInterval); ; {
		r.saveRecord()
		select {
		case <-tick:
			r.Poll()
		case <-ctx.Done():
			return
		}
	}
}

// Poll applies the changes in the peer directory.
func (r *Roster) Poll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, scanned := r.dir.Poll(); scanned {
		if err := r.apply(c); err != nil && !errors.Is(err, tunnel.ErrClosed) {
			r.log.Error("cannot apply a change in the peer directory", "err", err)
		}
	}
}

func (r *Roster) saveRecord() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.dir.SaveRecord(); err != nil {
		r.log.Warn("cannot record which peer files are in effect", "err", err)
	}
}

// Sync applies the file of one peer, or its absence, without waiting for the next poll.
func (r *Roster) Sync(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.syncLocked(name)
}

func (r *Roster) syncLocked(name string) error {
	if r.path == "" {
		return peerdir.ErrNone
	}
	c, err := r.dir.Sync(name)
	err = errors.Join(err, r.apply(c))
	return errors.Join(err, r.unrouted[name])
}

// Lookup returns the settings of a peer, which must not be modified, or nil. It reads the peer's
// file first, because another hub may just have written it.
func (r *Roster) Lookup(name string) *config.Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dir.Lookup(name) == nil {
		_ = r.syncLocked(name) // A bad file is reported as a fault.
	}
	return r.dir.Lookup(name)
}

// Faults returns why peer files are not, or not wholly, in effect. It does not wait for a change.
func (r *Roster) Faults() []string { return r.faults.List() }

// Warnings describes the deprecated or ambiguous forms in the peer files.
func (r *Roster) Warnings() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dir.Warnings()
}

// AddPeer writes a peer's file and applies it.
func (r *Roster) AddPeer(p config.Peer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dir.Create(&p, r.syncLocked)
}

// FilePeer reads the file of a peer and returns its settings, which must not be modified. They are
// nil if no file defines the peer. It is an error if the file's text is not in effect.
func (r *Roster) FilePeer(name string) (*config.Peer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, err := r.dir.Sync(name)
	if err = errors.Join(err, r.apply(c)); err != nil || !r.dir.Has(name) {
		return nil, err
	}
	return r.dir.Lookup(name), nil
}

// ReplaceKey makes key the only one in the file of a peer that FilePeer has returned, and ends the
// connections of its other keys. After an error, the file and the peer are as they were.
func (r *Roster) ReplaceKey(p *config.Peer, key tunnel.Fingerprint) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	undo, err := configedit.ReplaceKey(r.path, p, key)
	if err != nil {
		return err
	}
	// A route that cannot be installed is no reason to keep the old key.
	err = r.syncLocked(p.Name)
	if now := r.dir.Lookup(p.Name); now != nil && slices.Contains(config.TunnelPeer(now).Fingerprints, key) {
		return nil
	}
	return errors.Join(cmp.Or(err, configedit.ErrChanged), undo(), r.syncLocked(p.Name))
}
