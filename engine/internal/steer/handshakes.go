package steer

import (
	"fmt"
	"maps"
	"net/netip"
	"time"

	"sheaf/internal/base/tcpsegment"
)

// This file notices that the host does not deliver the gateway's packets to a subnet, as happens behind a firewall
// that checks reverse paths. The devices there would otherwise have no path at all.

const (
	// A client is stuck once it has repeated its SYNs this often although they had been answered.
	stuckRepeats = 3
	// maxStuck bounds the clients whose repeats are counted. Further ones are ignored.
	maxStuck = 64
	// Up to maxWitnesses other connections from its subnet then get a keepalive, and witnessTime to answer it.
	maxWitnesses, witnessTime = 16, 1500 * time.Millisecond
	// If none does, the subnet is left alone for minStranding. That doubles each time, because each try resets the devices.
	minStranding, maxStranding = time.Hour, 24 * time.Hour
)

// A stranding is the time for which a subnet is not steered.
type stranding struct{ until, length time.Duration }

// countRepeat records a SYN that had already been answered. The caller holds mu.
func (s *server) countRepeat(client netip.Addr) {
	if s.repeats == nil {
		s.repeats = map[netip.Addr]int{}
	}
	if s.repeats[client] > 0 || len(s.repeats) < maxStuck {
		s.repeats[client]++
	}
}

// noteDelivery records that a client has received a packet from the gateway. The caller holds mu.
func (s *server) noteDelivery(client netip.Addr) {
	if len(s.repeats) == 0 {
		return
	}
	source := s.sourceOf(client)
	maps.DeleteFunc(s.repeats, func(other netip.Addr, _ int) bool { return source.Contains(other) })
}

// stuckSource returns the first source that has a stuck client, and keepalives for the connections from it.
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
	for _, client := range s.flows.latest(source, maxWitnesses) {
		f := s.flows.flows[client]
		keepalives = append(keepalives, tcpsegment.AppendKeepalive(nil, s.address, client, uint32(f.acked), uint32(f.next)))
	}
	return source, keepalives
}

// checkHandshakes stops steering a subnet that the gateway's packets do not reach. It returns when it must be called
// again. The caller holds the site's lock.
func (s *Site) checkHandshakes(now time.Duration, v *server) (deadline time.Duration) {
	if !s.terminates(v) {
		v.mu.Lock()
		v.noteHandling(false)
		v.mu.Unlock()
	}
	source, keepalives := v.stuckSource()
	if source != v.suspect {
		v.suspect, v.suspectedAt = source, now
		for _, packet := range keepalives {
			s.cfg.ToClient(packet)
		}
	}
	if !source.IsValid() {
		return never
	}
	if due := v.suspectedAt + witnessTime; now < due {
		return due
	}
	if v.stranded == nil {
		v.stranded = map[netip.Prefix]stranding{}
	}
	length := min(max(2*v.stranded[source].length, minStranding), maxStranding)
	v.stranded[source] = stranding{until: now + length, length: length}
	v.mu.Lock()
	v.noteDelivery(source.Addr())
	v.mu.Unlock()
	s.replan()
	return never
}

// whyStranded returns why a subnet is not steered to a server at present, or nil. The caller holds the site's lock.
func (s *Site) whyStranded(subnet netip.Prefix, address netip.AddrPort) error {
	if v := s.server(address); v != nil && s.now() < v.stranded[subnet].until {
		return fmt.Errorf("handshakes from %v do not complete, so the site's firewall probably drops the replies from the tunnel", subnet)
	}
	return nil
}
