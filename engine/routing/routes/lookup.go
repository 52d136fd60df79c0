package routes

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/routing/peers"
	"sheaf/tunnel"
)

// Settings returns the settings of a peer, which must not be modified. It returns nil if p is nil or
// has been removed, even if another peer has its name now.
func (r *Roster) Settings(p *peers.Peer) *config.Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p == nil || r.peers.ByName(p.Name) != p {
		return nil
	}
	return r.dir.Lookup(p.Name)
}

// ByKey is like Settings for the peer that has a key.
func (r *Roster) ByKey(key tunnel.Fingerprint) *config.Peer { return r.Settings(r.peers.ByKey(key)) }

// Undecided reports whether a peer may exist although it is not in effect, because its file or the
// peer directory cannot be used.
func (r *Roster) Undecided(name string) bool {
	if r.peers.ByName(name) != nil {
		return false
	}
	_, dirErr := os.Stat(r.path)
	_, fileErr := os.Lstat(tabledir.Path(r.path, name))
	return dirErr != nil || !errors.Is(fileErr, fs.ErrNotExist)
}

// NameOf returns the name of the peer that has a key, or "".
func (r *Roster) NameOf(key tunnel.Fingerprint) string {
	if p := r.peers.ByKey(key); p != nil {
		return p.Name
	}
	return ""
}

// HasName reports whether a table or a file defines a peer.
func (r *Roster) HasName(name string) bool { return r.Lookup(name) != nil }

// Prefixes yields each prefix that is in effect, with the name of each peer that may send from it.
func (r *Roster) Prefixes(yield func(netip.Prefix, string) bool) {
	for route := range r.peers.Routes {
		for _, p := range route.Sources {
			if !yield(route.Prefix, p.Name) {
				return
			}
		}
	}
}
