package engine

import "sync"

// Probe goes through the locks on the way of a packet, in and out and for each lane, and
// returns once it has had them all: never, if the gateway is stuck in a packet or a frame.
// It is what a watchdog asks. A peer that is down does not hold it up, and nothing is sent.
func (g *Gateway) Probe() {
	pass := func(l sync.Locker) {
		l.Lock()
		defer l.Unlock()
	}
	pass(&g.in)
	pass(&g.out)
	for _, p := range g.sortedPeers() {
		p.tunnel.Status()
		for _, l := range p.lanes {
			l.Probe()
		}
	}
}
