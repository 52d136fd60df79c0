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
	return &Meter{
		inbound: map[netip.AddrPort]*QUICCounter{},
		unknown: map[netip.AddrPort]*Usage{},
		tcp:     map[*TCP]struct{}{},
	}
}

// Total returns all IP bytes, including those of removed peers and unauthenticated clients.
func (m *Meter) Total() (sent, received uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range slices.Collect(maps.Keys(m.tcp)) {
		c.updateUsage()
		// Every packet needs the lock, and must not wait for a system call per peer.
		m.mu.Unlock()
		m.mu.Lock()
	}
	return m.total[Sent], m.total[Received]
}

// Usage returns an account's counts.
func (m *Meter) Usage(a *Account) Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range a.tcp {
		c.updateUsage()
	}
	return a.usage
}

// Claim moves the bytes that the listening socket exchanged with an unknown address to an
// account.
func (m *Meter) Claim(a *Account, remote netip.AddrPort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.claim(&a.usage, remote)
}

func (m *Meter) claim(u *Usage, remote netip.AddrPort) {
	if before := m.unknown[remote]; before != nil {
		u.Add(before)
		delete(m.unknown, remote)
	}
}

// charge adds v to the total and to u. The caller holds mu.
func (m *Meter) charge(u *Usage, d Direction, v Volume) {
	m.total[d] += v.Bytes
	u[d].add(v)
}

// usageOf returns the counts for an address on the listening socket. The caller holds mu.
func (m *Meter) usageOf(remote netip.AddrPort) *Usage {
	if c := m.inbound[remote]; c != nil {
		return c.usage
	}
	u := m.unknown[remote]
	if u == nil {
		if len(m.unknown) == maxUnknown {
			clear(m.unknown)
		}
		u = new(Usage)
		m.unknown[remote] = u
	}
	return u
}
