package split

import (
	"net/netip"

	"sheaf/internal/core/split/servers"
	"sheaf/internal/core/split/stream"
)

// A gateway that crashes cannot reset its hosts' connections, and a host that only listens would wait on one for ever.
// The peer therefore reports these lost connections in the next session, and this end resets them.
// A site that moves to another hub reports them to the new hub, which reaches the same servers.

// maxLost bounds the lost connections of one peer that wait for a probe. Further ones are not probed.
const maxLost = 2 * stream.MaxStreams

// TakeOver makes the peer reset the connections that another hub of its group has carried. It must be
// called before clients are routed to the peer. Either peer may be nil.
func (p *Peer) TakeOver(previous *Peer) {
	if !p.Enabled() || previous == nil {
		return
	}
	previous.mu.Lock()
	keys := previous.link.Session.OpenAtPeer()
	previous.mu.Unlock()

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endEpoch != nil && !p.link.Session.Extended() {
		return
	}
	now := p.now()
	for _, key := range keys {
		p.link.Session.ReportLost(now, p.keyOf(key.Local, previous.remoteOf(key)))
	}
	p.update(now)
}

// resetPredecessors resets the lost connections from a client's address to a server that has just accepted
// a new one. A broker then publishes their wills before it reads the new CONNECT.
//
// The background probes cannot ensure that order. They may still be queued, and after a failover their answers go to
// the old hub until the routes have converged. The new connection's handshake proves that the routes have converged.
func (p *Peer) resetPredecessors(client netip.Addr, server netip.AddrPort) {
	x, path := p.proxy, servers.Path{Client: client, Server: server}
	p.mu.Lock()
	keys, done := p.halfOpen.beginReset(path)
	p.mu.Unlock()
	if len(keys) > 0 {
		x.resets.probeNow(x.ctx, keys, x.isInUse)
		p.mu.Lock()
		p.halfOpen.endReset(path)
		p.mu.Unlock()
	}
	if done != nil {
		<-done
	}
}

// isInUse reports whether the stack has a connection with the host key.Local. It does if the host has
// connected again, or if this end has not crashed.
func (x *Proxy) isInUse(key stream.Key) bool { return x.HasConnection(key.Remote, key.Local) }

// noteLost queues a connection that the peer has reported. The caller holds mu.
func (p *Peer) noteLost(key stream.Key) {
	x := p.proxy
	if x.Stack == nil || len(p.lost) >= maxLost { // Without a stack, the kernel has closed the connections.
		return
	}
	p.lost = append(p.lost, key)
	p.halfOpen.add(stream.Key{Local: key.Local, Remote: p.remoteOf(key)})
	if !p.probing {
		p.probing = x.start(p.probeLost)
	}
}

// probeLost probes the queued connections until none is left.
func (p *Peer) probeLost() {
	x := p.proxy
	for key, ok := p.nextLost(); ok; key, ok = p.nextLost() {
		remote := p.remoteOf(key)
		p.startProbe(remote, key.Local)
		// The client may have dialled an address whose TLS this gateway terminates and forwards to that server.
		for server, t := range x.cfg.TLS {
			if t.To == remote && server != remote {
				p.startProbe(server, key.Local)
			}
		}
	}
}

func (p *Peer) nextLost() (key stream.Key, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.lost) == 0 || p.proxy.ctx.Err() != nil {
		p.lost, p.probing = nil, false
		return stream.Key{}, false
	}
	key, p.lost = p.lost[0], p.lost[1:]
	return key, true
}

// startProbe waits for a free slot, and then probes a host in the background.
func (p *Peer) startProbe(from, host netip.AddrPort) {
	x, key := p.proxy, stream.Key{Local: host, Remote: from}
	x.resets.slots <- struct{}{}
	started := x.start(func() {
		defer func() { <-x.resets.slots }()
		answered := x.resets.probe(x.ctx, key, func() bool { return x.isInUse(key) })
		if answered {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.halfOpen.remove(key)
		}
	})
	if !started {
		<-x.resets.slots
	}
}
