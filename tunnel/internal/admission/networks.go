package admission

import (
	"net/netip"
	"slices"
	"sync"
)

// networksPerPeer is how many networks are remembered for a peer. One more evicts the oldest.
const networksPerPeer = 8

// networkOf returns the addresses that one party is assumed to control: a /32 or a /64.
func networkOf(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	network, _ := a.Prefix(min(a.BitLen(), 64))
	return network
}

// Networks remembers where peers have authenticated or are configured. The zero value is
// empty.
type Networks struct {
	mu     sync.Mutex
	byPeer map[string][]netip.Prefix // The newest network comes last.
	peers  map[netip.Prefix]int
}

// Add records an address of a peer.
func (n *Networks) Add(peer string, a netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byPeer == nil {
		n.byPeer = map[string][]netip.Prefix{}
		n.peers = map[netip.Prefix]int{}
	}
	network := networkOf(a)
	list := append(slices.DeleteFunc(n.remove(peer), func(o netip.Prefix) bool { return o == network }), network)
	n.byPeer[peer] = list[max(len(list)-networksPerPeer, 0):]
	for _, network := range n.byPeer[peer] {
		n.peers[network]++
	}
}

// Remove forgets a peer.
func (n *Networks) Remove(peer string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remove(peer)
}

func (n *Networks) remove(peer string) []netip.Prefix {
	list := n.byPeer[peer]
	delete(n.byPeer, peer)
	for _, network := range list {
		n.peers[network]--
		if n.peers[network] == 0 {
			delete(n.peers, network)
		}
	}
	return list
}

// Classify returns the entry for a new handshake. Its source address counts only if the
// client has proven that it receives packets there.
func (n *Networks) Classify(from netip.Addr, proven bool) *Entry {
	if !proven {
		return &Entry{pool: unproven}
	}
	e := &Entry{pool: unknownNetwork, source: source{network: networkOf(from)}}
	n.mu.Lock()
	defer n.mu.Unlock()
	if peers := n.peers[e.source.network]; peers > 0 {
		e.pool = knownNetwork
		e.neighbours = peers - 1
	}
	return e
}
