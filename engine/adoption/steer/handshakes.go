package steer

import (
	"fmt"
	"maps"
	"net/netip"
	"time"
)

// This file notices that the host does not deliver the gateway's packets to a subnet, as happens behind a firewall
// that checks reverse paths. The devices there would otherwise have no path at all.

const (
	// A client is stuck once it has repeated its SYNs this often although they had been answered.
	stuckRepeats = 3
	// maxStuck bounds the clients whose repeats are counted. Further ones are ignored.
	maxStuck = 64
)

// countRepeat records a SYN that had already been answered. The caller holds mu.
func (s *server) countRepeat(client netip.Addr) {
	if s.repeats == nil {
		s.repeats = map[netip.Addr]int{}
	}
	if s.repeats[client] > 0 || len(s.repeats) < maxStuck {
		s.repeats[client]++
	}
}

// noteDelivery records that a client has received a packet from the gateway. A packet for this host is not forwarded,
// so it proves nothing about the devices in the same subnet. The caller holds mu.
func (s *server) noteDelivery(client netip.Addr) {
	if len(s.repeats) == 0 || s.guests.Has(client) {
		return
	}
	if s.isOwn(client) {
		delete(s.repeats, client)
		return
	}
	s.clearRepeats(s.sourceOf(client))
}

// clearRepeats forgets the repeated SYNs of a source. The caller holds mu.
func (s *server) clearRepeats(source netip.Prefix) {
	maps.DeleteFunc(s.repeats, func(other netip.Addr, _ int) bool { return source.Contains(other) })
}

// stuckSource returns the first source that has a stuck client, and TCP keepalives for
// the connections from that source.
func (s *server) stuckSource() (source netip.Prefix, keepalives [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for client, repeats := range s.repeats {
		candidate := s.sourceOf(client)
		if repeats >= stuckRepeats && candidate.IsValid() && (!source.IsValid() || candidate.Compare(source) < 0) {
			source = candidate
		}
	}
	if !source.IsValid() {
		return source, nil
	}
	return source, s.keepalives(source)
}

// checkHandshakes stops steering a subnet that the gateway's packets do not reach. It returns when it must be called
// again. The caller holds the site's lock.
func (s *Site) checkHandshakes(now time.Duration, v *server) (deadline time.Duration) {
	// A slim gateway's port can turn out to be blocked. That explains the stuck handshakes, so they must not count
	// against their subnet.
	if !s.terminates(v) {
		v.mu.Lock()
		v.noteHandling(false)
		v.mu.Unlock()
	}
	source, keepalives := v.stuckSource()
	// One stuck client does not show that its whole subnet is cut off. The subnet's other connections therefore get a
	// keepalive first, and an answer to any of them clears the counts (see noteDelivery).
	if source != v.suspect {
		v.suspect = source
		v.suspectedAt = now
		for _, packet := range keepalives {
			s.cfg.ToClient(packet)
		}
	}
	if !source.IsValid() {
		return never
	}
	if due := v.suspectedAt + keepaliveTimeout; now < due {
		return due
	}
	v.mu.Lock()
	v.clearRepeats(source)
	v.mu.Unlock()
	s.suspend(v, source, fmt.Errorf(
		"handshakes from %v do not complete, so the site's firewall probably drops the replies from the tunnel",
		source))
	return never
}
