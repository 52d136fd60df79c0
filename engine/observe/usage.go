package observe

import (
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/parsers/ip"
)

const (
	// A Period covers the current generation and the one before it. A generation ends after minGeneration
	// if it has generationBytes, and otherwise after maxGeneration.
	minGeneration, maxGeneration = status.Recent / 2, 30 * time.Minute
	generationBytes              = 100_000
	// maxServers limits the servers of a generation to the [Heaviest].
	maxServers = 16
)

// A Reading holds a peer's byte counters, for both directions together.
type Reading struct {
	Plain uint64 // Plain is what the link would have carried without sheaf.
	// Link leaves out the tunnel's set-up, and includes Keepalives.
	Link, Keepalives uint64
	// Encrypted counts the TLS data on brokers' ports that was not decrypted.
	Encrypted uint64
}

func (r Reading) minus(o Reading) Reading {
	grown := func(to, from uint64) uint64 { return to - min(from, to) }
	return Reading{
		grown(r.Plain, o.Plain),
		grown(r.Link, o.Link),
		grown(r.Keepalives, o.Keepalives),
		grown(r.Encrypted, o.Encrypted),
	}
}

// A Period describes a peer's recent traffic.
type Period struct {
	Reading
	Length time.Duration
	// Busiest is the server with the most packets, or zero if there were none.
	Busiest netip.AddrPort
}

// Usage follows a peer's traffic over the last five minutes, or up to an hour if there is little.
type Usage struct {
	mu                sync.Mutex
	started           bool
	previous, current generation
}

type generation struct {
	at      time.Duration
	from    Reading
	packets Heaviest[serverKey, uint64]
}

// A serverKey is packed, so that it is hashed as plain memory.
type serverKey struct {
	address [16]byte
	port    uint16
}

// Count adds packets from or to a server.
func (u *Usage) Count(now time.Duration, server netip.AddrPort, packets int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.started {
		u.started = true
		u.previous.at = now
		u.current.at = now
	}
	n, admitted := u.current.packets.Charge(serverKey{server.Addr().As16(), server.Port()}, uint64(packets), maxServers)
	if admitted {
		*n = uint64(packets)
	} else if n != nil {
		*n += uint64(packets)
	}
}

// Restart forgets the traffic up to the given reading. The next period begins with the next packet.
func (u *Usage) Restart(r Reading) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.started = false
	u.previous = generation{from: r}
	u.current = generation{from: r}
}

// Sample begins a new generation if one is due. It must be called every few seconds.
func (u *Usage) Sample(now time.Duration, r Reading) {
	u.mu.Lock()
	defer u.mu.Unlock()
	age := now - u.current.at
	added := r.minus(u.current.from)
	switch {
	case !u.started:
		u.previous.from = r
		u.current.from = r
	case age >= maxGeneration, age >= minGeneration && max(added.Plain, added.Link) >= generationBytes:
		u.previous = u.current
		u.current = generation{at: now, from: r}
	}
}

// Period returns the recent traffic up to the given reading. The first period begins with the first packet.
func (u *Usage) Period(now time.Duration, r Reading) Period {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.started {
		return Period{}
	}
	p := Period{Reading: r.minus(u.previous.from), Length: now - u.previous.at}
	sums := make(map[serverKey]uint64)
	var most uint64
	for _, g := range [...]*generation{&u.previous, &u.current} {
		for key, n := range g.packets.All {
			sums[key] += n
			if sums[key] > most {
				most = sums[key]
				p.Busiest = netip.AddrPortFrom(netip.AddrFrom16(key.address).Unmap(), key.port)
			}
		}
	}
	return p
}

// ServerOf returns the end of a packet that is not the client.
func ServerOf(h *ip.Header, client netip.Addr) netip.AddrPort {
	src, dst := endpoints(h)
	if client == src.Addr() {
		return dst
	}
	return src
}
