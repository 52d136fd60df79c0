package split

import (
	"errors"
	"net/netip"

	"sheaf/internal/base/carryover"
)

// Restore continues a session of the gateway's previous process, before the peer's first epoch. The result has a leg at
// the index of each saved stream that had a connection, unless memory is lacking. The caller must close each.
// A leg takes its first step when it is attached or read.
func (p *Peer) Restore(saved *carryover.Peer) ([]*Leg, error) {
	if !p.Enabled() {
		return nil, errors.New("split mode is off")
	}

	p.mu.Lock()
	legs, err := p.restore(saved)
	p.mu.Unlock()

	p.End(nil) // That limits the wait for the peer.
	return legs, err
}

// restore is Restore for a caller that holds mu.
func (p *Peer) restore(saved *carryover.Peer) ([]*Leg, error) {
	conns := make([]*conn, len(saved.Link.Streams))
	for i := range conns {
		conns[i] = p.blankConn()
	}

	now := p.now()
	p.link.Session.SetBurst(p.proxy.policy().Settings().Burst)
	cores, err := p.link.Restore(now, &saved.Link, func(i int) { conns[i].wake() })
	if err != nil {
		return nil, err
	}
	p.token = saved.Token
	p.peerToken = saved.PeerToken
	p.formerTokens = saved.FormerTokens[max(0, len(saved.FormerTokens)-maxFormerTokens):]

	legs := make([]*Leg, len(cores))
	for i, core := range cores {
		if core != nil {
			conns[i].register(core)
			legs[i] = &Leg{conns[i]}
		}
	}
	return legs, nil
}

// Remote returns the address under which this end's hosts know the leg's other host.
func (l Leg) Remote() netip.AddrPort { return l.peer.remoteOf(l.stream.Key()) }
