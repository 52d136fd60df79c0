package tunnel

import (
	"net/netip"
	"sync"
)

// What the carriers cost is counted where it leaves and enters the program, so that nothing
// above can be forgotten, and told apart where it is known what it is:
//
//	        bytes                          kinds
//	UDP     countedUDP, at the socket      its first byte; quicTrace, inside QUIC's packets
//	TCP     countedTCP, from the kernel    the same
//
// What the host sends and gets on their behalf is not seen: ARP, ICMP, DNS.

// A Volume is the carriers' IP packets in one direction.
type Volume struct {
	Packets uint64
	Bytes   uint64 // from the IP header on

	// Kinds are those of Bytes that carried nothing new of a lane. The rest is the lanes'
	// bytes and the headers around them.
	Kinds [NumKinds]uint64
}

// A Kind is what a carrier's own bytes are for.
type Kind uint8

const (
	Handshakes       Kind = iota // calls, also those that fail; probes of the path; goodbyes
	Keepalives                   // signs of life, and questions for them
	Acknowledgements             // packets that only acknowledge, or make room
	Retransmissions              // what crossed this end's interface before
	NumKinds
)

// Usage is what carriers have cost since the tunnel began. No count ever shrinks.
type Usage [2]Volume

// A Direction is an index of a [Usage].
type Direction uint8

const (
	Sent Direction = iota
	Received
)

// Bytes returns those of both directions.
func (u Usage) Bytes() uint64 { return u[Sent].Bytes + u[Received].Bytes }

func (u *Usage) add(o *Usage) {
	u[Sent].add(o[Sent])
	u[Received].add(o[Received])
}

func (v *Volume) add(o Volume) {
	v.Packets += o.Packets
	v.Bytes += o.Bytes
	for k, n := range o.Kinds {
		v.Kinds[k] += n
	}
}

// as returns v with all of its bytes of one kind.
func (v Volume) as(k Kind) Volume {
	v.Kinds = [NumKinds]uint64{}
	v.Kinds[k] = v.Bytes
	return v
}

// ipHeader returns the bytes of one to or from a.
func ipHeader(a netip.Addr) int {
	if a.Unmap().Is6() {
		return 40
	}
	return 20
}

// accounts are a tunnel's counts, and whose packets are whose.
type accounts struct {
	mu      sync.Mutex // of all below, and of each Peer's usage; no other is taken under it
	total   [2]uint64  // bytes, by Direction
	callers map[netip.AddrPort]*quicTrace
	unknown map[netip.AddrPort]*Usage // of addresses that may turn out to be a peer's
	tcp     map[*countedTCP]struct{}  // the peers' open connections
}

// maxUnknown is of how many unknown addresses counts are kept, in about 200 kB. At one more
// all are forgotten: under a flood a peer's handshake may count in the total only.
const maxUnknown = 1024

func newAccounts() *accounts {
	return &accounts{callers: map[netip.AddrPort]*quicTrace{}, unknown: map[netip.AddrPort]*Usage{}, tcp: map[*countedTCP]struct{}{}}
}

// charge counts v in the total and in u. mu is held.
func (a *accounts) charge(u *Usage, d Direction, v Volume) {
	a.total[d] += v.Bytes
	u[d].add(v)
}

// of returns where packets count that the listening socket exchanges with an address. mu is
// held.
func (a *accounts) of(remote netip.AddrPort) *Usage {
	if c := a.callers[remote]; c != nil {
		return c.usage
	}
	u := a.unknown[remote]
	if u == nil {
		if len(a.unknown) == maxUnknown {
			clear(a.unknown)
		}
		u = new(Usage)
		a.unknown[remote] = u
	}
	return u
}

// claim moves to u what an address has cost while it was unknown. mu is held.
func (a *accounts) claim(u *Usage, remote netip.AddrPort) {
	if before := a.unknown[remote]; before != nil {
		u.add(before)
		delete(a.unknown, remote)
	}
}

// Total returns the IP bytes of all carriers since the tunnel began: those of its peers, of
// former peers and of strangers. It asks the kernel about each TCP connection.
func (t *Tunnel) Total() (sent, received uint64) {
	a := t.accounts
	a.mu.Lock()
	defer a.mu.Unlock()
	for c := range a.tcp {
		c.settle()
	}
	return a.total[Sent], a.total[Received]
}

// Usage returns what the carriers to the peer have cost, over all connections and calls.
func (p *Peer) Usage() Usage {
	a := p.t.accounts
	a.mu.Lock()
	defer a.mu.Unlock()
	for c := range a.tcp {
		if c.usage == &p.usage {
			c.settle()
		}
	}
	return p.usage
}
