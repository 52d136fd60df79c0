package split

import (
	"net/netip"

	"sheaf/internal/split/stream"
)

// A gateway that crashes cannot reset its hosts' connections, and a host that only listens would wait
// on one for ever. The peer therefore names them in the next session, and this end resets them.

// maxLost bounds the connections of one peer that wait for a probe. Further ones get none.
const maxLost = 2 * stream.MaxStreams

// noteLost queues a connection that the peer has reported. The caller holds mu.
func (p *Peer) noteLost(key stream.Key) {
	x := p.proxy
	if x.Stack == nil || len(p.lost) >= maxLost { // Without a stack, the kernel has closed the connections.
		return
	}
	p.lost = append(p.lost, key)
	if !p.probing {
		p.probing = x.start(p.probeLost)
	}
}

// probeLost probes the queued connections until none is left.
func (p *Peer) probeLost() {
	x := p.proxy
	for key, ok := p.nextLost(); ok; key, ok = p.nextLost() {
		remote := p.remoteOf(key)
		x.startProbe(remote, key.Local)
		for server, t := range x.cfg.TLS { // The client may have connected to a server that stands for that one.
			if t.To == remote && server != remote {
				x.startProbe(server, key.Local)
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

// startProbe waits for room, and then probes a host in the background.
func (x *Proxy) startProbe(from, host netip.AddrPort) {
	x.resets.slots <- struct{}{}
	started := x.start(func() {
		defer func() { <-x.resets.slots }()
		// The stack has the connection if the host has connected again, or this end has not crashed.
		inUse := func() bool { return x.HasConnection(from, host) }
		x.resets.probe(x.ctx, stream.Key{Local: host, Remote: from}, inUse)
	})
	if !started {
		<-x.resets.slots
	}
}
