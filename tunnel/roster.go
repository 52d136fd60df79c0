package tunnel

import (
	"errors"
	"fmt"
	"slices"

	"sheaf/tunnel/internal/addrbook"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/identity"
)

// Registry is where a Tunnel keeps its peers. Its methods behave like those of the type in package
// [sheaf/tunnel/registry]. A program that has its own state for each peer can implement it, and so
// share one registry with the tunnel.
//
// A Registry must start empty, and only the tunnel may add and remove peers. It does so in [New] and
// [Tunnel.Reload], so Put and Remove must not call Reload or Close.
type Registry interface {
	Put(name string, keys []Fingerprint, p *Peer) error
	Remove(name string)
	ByName(name string) *Peer
	ByKey(key Fingerprint) *Peer
	All() []*Peer
	Len() int
}

// Peer returns the peer with the given name, or nil.
func (t *Tunnel) Peer(name string) *Peer { return t.peers.ByName(name) }

// peerByKey returns the peer that has a key, or an error that matches ErrUnknownPeer.
func (t *Tunnel) peerByKey(key Fingerprint) (*Peer, error) {
	if p := t.peers.ByKey(key); p != nil {
		return p, nil
	}
	return nil, admission.UnknownKey(key)
}

// peerByToken returns the peer that an admission token stands for, or nil.
func (t *Tunnel) peerByToken(token admission.Token) *Peer {
	for _, p := range t.peers.All() {
		if slices.ContainsFunc(p.cfg.Load().Fingerprints, token.Matches) {
			return p
		}
	}
	return nil
}

// Reload replaces the key and the list of peers. If the error matches [ErrConfig],
// [ErrAddress] or [ErrClosed], nothing has changed. peers is borrowed for the call.
//
// A peer that keeps its name keeps its *[Peer]. It also keeps its connection, provided that
// its key is still listed and this gateway's key is the same. A new endpoint applies from the
// next attempt on. Other connections have ended with [ReasonKey] when Reload returns, and
// running handshakes cannot bring them back. [Peer.Lane] of a removed peer returns [ErrClosed].
func (t *Tunnel) Reload(key Key, peers []PeerConfig) error {
	if err := (Config{Key: key, Peers: peers, Listen: t.cfg.Listen}).checkPeers(); err != nil {
		return err
	}
	id, err := identity.New(key)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	t.reloading.Lock()
	defer t.reloading.Unlock()
	if t.ctx.Err() != nil {
		return ErrClosed
	}
	old := t.identity.Swap(id)
	rekeyed := old == nil || old.Fingerprint != id.Fingerprint
	listed := map[string][]Fingerprint{}
	for _, cfg := range peers {
		listed[cfg.Name] = cfg.Fingerprints
	}
	// Keys are withdrawn first, because one may move to another peer.
	for _, p := range t.peers.All() {
		if keys, ok := listed[p.name]; !ok {
			t.removePeer(p)
		} else {
			kept := slices.DeleteFunc(slices.Clone(keys), func(k Fingerprint) bool { return t.peers.ByKey(k) != p })
			err = errors.Join(err, t.peers.Put(p.name, kept, p))
		}
	}
	for _, cfg := range peers {
		err = errors.Join(err, t.putPeer(cfg, rekeyed))
	}
	if rekeyed && t.udp != nil {
		err = errors.Join(err, t.udp.start(id))
	}
	return err
}

// putPeer adds a peer or applies its new settings. The caller holds reloading.
func (t *Tunnel) putPeer(cfg PeerConfig, rekeyed bool) error {
	p := t.peers.ByName(cfg.Name)
	if p == nil {
		p = newPeer(t, cfg)
		t.spawn(p.supervise)
	} else if rekeyed || !cfg.equal(p.cfg.Load()) {
		p.reconfigure(cfg)
	}
	return t.peers.Put(cfg.Name, cfg.Fingerprints, p)
}

// removePeer disconnects and forgets a peer. The caller holds reloading.
func (t *Tunnel) removePeer(p *Peer) {
	t.peers.Remove(p.name)
	p.close(ReasonKey)
	t.networks.Remove(p.name)
	t.book.Put(p.name, addrbook.Entry{})
}
