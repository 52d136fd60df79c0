// Package socket provides the tunnel's UDP and TCP sockets and counts the bytes that they
// put on the link.
//
// Bytes are counted where they leave or enter the program, so no layer above can be missed.
// They are classified wherever their purpose is known:
//
//	      bytes                   kinds
//	UDP   [UDP], at the socket    the first byte, and [QUICCounter] inside QUIC packets
//	TCP   [TCP], from the kernel  the kernel's counters
//
// Packets that the host exchanges on the tunnel's behalf (ARP, ICMP, DNS) are not counted.
package socket

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
)

// A Volume counts IP packets in one direction.
type Volume struct {
	Packets uint64
	// Bytes includes the IP headers.
	Bytes uint64
	// Kinds holds the part of Bytes that carried no new lane data, by purpose.
	Kinds [NumKinds]uint64
}

// A Kind is the purpose of transport overhead.
type Kind uint8

// Package tunnel exports and documents the kinds.
const (
	Handshakes Kind = iota
	Keepalives
	Acknowledgements
	Retransmissions
	NumKinds
)

// Usage counts both directions. No count ever decreases.
type Usage [2]Volume

// A Direction is an index into a [Usage].
type Direction uint8

// The directions are those of this gateway.
const (
	Sent Direction = iota
	Received
)

// Bytes returns the sum of both directions.
func (u Usage) Bytes() uint64 { return u[Sent].Bytes + u[Received].Bytes }

// Add adds o to u.
func (u *Usage) Add(o *Usage) {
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

// as returns v with all of its bytes classified as one kind.
func (v Volume) as(k Kind) Volume {
	v.Kinds = [NumKinds]uint64{}
	v.Kinds[k] = v.Bytes
	return v
}

// An Account holds one peer's counts in a [Meter]. The zero value is ready for
// use.
type Account struct {
	usage Usage
	tcp   []*TCP // The peer's open connections.
}

// A Meter counts a tunnel's bytes and attributes them to accounts.
type Meter struct {
	// mu also guards every Account, TCP and QUICCounter of the meter.
	mu      sync.Mutex
	total   [2]uint64
	inbound map[netip.AddrPort]*QUICCounter // The connections on the listening socket.
	unknown map[netip.AddrPort]*Usage       // Addresses that may later prove to be a peer's.
	tcp     map[*TCP]struct{}               // The open connections of all accounts.
}

// maxUnknown bounds the unknown addresses to about 200 kB. One more clears the table, so
// during a flood a peer's handshake may count only in the total.
const maxUnknown = 1024

// NewMeter returns a meter whose counts are zero.
func NewMeter() *Meter {
	return &Meter{inbound: map[netip.AddrPort]*QUICCounter{}, unknown: map[netip.AddrPort]*Usage{}, tcp: map[*TCP]struct{}{}}
}

// Total returns all IP bytes, including those of removed peers and unauthenticated clients.
func (l *Meter) Total() (sent, received uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range slices.Collect(maps.Keys(l.tcp)) {
		c.updateUsage()
		// Every packet needs the lock, and must not wait for a system call per peer.
		l.mu.Unlock()
		l.mu.Lock()
	}
	return l.total[Sent], l.total[Received]
}

// Usage returns an account's counts.
func (l *Meter) Usage(a *Account) Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range a.tcp {
		c.updateUsage()
	}
	return a.usage
}

// Claim moves the bytes that the listening socket exchanged with an unknown address to an
// account.
func (l *Meter) Claim(a *Account, remote netip.AddrPort) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.claim(&a.usage, remote)
}

func (l *Meter) claim(u *Usage, remote netip.AddrPort) {
	if before := l.unknown[remote]; before != nil {
		u.Add(before)
		delete(l.unknown, remote)
	}
}

// charge adds v to the total and to u. The caller holds mu.
func (l *Meter) charge(u *Usage, d Direction, v Volume) {
	l.total[d] += v.Bytes
	u[d].add(v)
}

// usageOf returns the counts for an address on the listening socket. The caller holds mu.
func (l *Meter) usageOf(remote netip.AddrPort) *Usage {
	if c := l.inbound[remote]; c != nil {
		return c.usage
	}
	u := l.unknown[remote]
	if u == nil {
		if len(l.unknown) == maxUnknown {
			clear(l.unknown)
		}
		u = new(Usage)
		l.unknown[remote] = u
	}
	return u
}
