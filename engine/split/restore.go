package split

import (
	"errors"
	"net/netip"

	"sheaf/engine/split/stream"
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

// AcceptParked connects the streams that the peer has opened during the restart, if permits allows their addresses. It
// must follow Restore.
func (p *Peer) AcceptParked(permits func(client, server netip.AddrPort) bool) {
	p.mu.Lock()
	parked := p.link.Parked
	p.link.Parked = nil
	p.mu.Unlock()

	for _, s := range parked {
		isPermitted := permits(p.remoteOf(s.Key()), s.Key().Local)
		p.acceptParked(s, isPermitted)
	}
}

func (p *Peer) acceptParked(s *stream.Stream, isPermitted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if isPermitted {
		p.accept(now, s)
	} else {
		s.Close(now, p.proxy.policy().Prompt())
	}
	if s.Notify != nil { // The client's first bytes may have arrived long ago.
		s.Notify()
	}
	p.update(now)
}

// Remote returns the address under which this end's hosts know the leg's other host.
func (l Leg) Remote() netip.AddrPort { return l.peer.remoteOf(l.stream.Key()) }
