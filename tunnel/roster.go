package tunnel

import (
	"crypto/tls"
	"slices"
)

// A roster is who this gateway is and whom it knows, from one [Tunnel.Reload] to the
// next. Nothing in it changes.
type roster struct {
	own   Fingerprint
	cert  tls.Certificate
	peers map[string]*Peer
	known map[Fingerprint]*Peer
}

// keys are those that the two ends of a connection have shown.
type keys struct{ own, peer Fingerprint }

// Reload puts a key and a list of peers in the place of those there are: all of it
// or, with an error that matches [ErrConfig], [ErrAddress] or [ErrClosed], nothing.
// peers is borrowed for the call.
//
// A peer whose name stays keeps its *[Peer], and also its connection as long as the
// key that it has shown is listed for it and this gateway's key is the same; a
// changed endpoint counts from the next call on. Other connections have ended, with
// [ReasonKey], when Reload returns, and handshakes in progress cannot bring them
// back. [Peer.Lane] of a peer that is not named any more returns [ErrClosed].
func (t *Tunnel) Reload(key Key, peers []PeerConfig) error {
	if err := (Config{Key: key, Peers: peers, Listen: t.cfg.Listen}).checkPeers(); err != nil {
		return err
	}
	cert, err := certificate(key)
	if err != nil {
		return err
	}
	t.reloading.Lock()
	defer t.reloading.Unlock()
	if t.ctx.Err() != nil {
		return ErrClosed
	}
	old := t.roster.Load()
	r := &roster{own: key.Fingerprint(), cert: cert, peers: map[string]*Peer{}, known: map[Fingerprint]*Peer{}}
	for _, cfg := range peers {
		p := old.peers[cfg.Name]
		if p == nil {
			p = newPeer(t, cfg)
			t.spawn(p.dialLoop)
		}
		r.peers[cfg.Name] = p
		for _, f := range cfg.Fingerprints {
			r.known[f] = p
		}
	}
	t.roster.Store(r)
	for _, cfg := range peers {
		p := r.peers[cfg.Name]
		if old.peers[cfg.Name] == p && (r.own != old.own || !cfg.equal(p.cfg.Load())) {
			p.reconfigure(cfg)
		}
		if cfg.Endpoint != "" && t.cfg.Listen != "" {
			t.spawn(p.locate)
		}
	}
	for name, p := range old.peers {
		if r.peers[name] == nil {
			p.close(ReasonKey)
		}
	}
	return nil
}

// trusts reports whether a connection with those keys may be this peer's now. It is
// asked under mu by whoever gives the peer a connection, so that each is either
// refused or seen by reconfigure.
func (p *Peer) trusts(k keys) bool {
	r := p.t.roster.Load()
	return k.own == r.own && r.known[k.peer] == p
}

// reconfigure ends what the peer does not trust any more, and has it called without a
// pause, if there is a need.
func (p *Peer) reconfigure(cfg PeerConfig) {
	why := &ResetError{Reason: ReasonKey}
	p.mu.Lock()
	p.cfg.Store(cfg.clone())
	if !slices.Contains(cfg.Fingerprints, p.shown) {
		p.shown = cfg.Fingerprints[0]
	}
	lanes := slices.Concat(p.lanes[:], p.offered[:])
	calls := slices.Clone(p.waiting)
	if k := p.conn; k != nil && !p.trusts(k.keys) {
		calls = append(calls, k.candidate())
		p.drop(k, why)
	}
	if p.cancelDial != nil {
		p.cancelDial()
	}
	p.attempts = 0
	close(p.reconfigured)
	p.reconfigured = make(chan struct{})
	p.broadcast()
	p.mu.Unlock()
	for _, l := range lanes {
		if l != nil && !p.trusts(l.keys) {
			l.end(ReasonKey, why)
		}
	}
	for _, c := range calls {
		if !p.trusts(c.keys()) {
			c.close(ReasonKey)
		}
	}
}
