package engine

import "sheaf/tunnel"

// admit decides whether a peer may connect now. It returns nil to accept the peer.
func (g *Gateway) admit(link *tunnel.Peer) *tunnel.Deferral {
	if d := g.drainer.Admit(link); d != nil {
		return d
	}
	return g.reserveMemory(link)
}
