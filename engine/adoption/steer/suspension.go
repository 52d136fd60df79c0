package steer

import (
	"net/netip"
	"time"

	"sheaf/internal/base/tcpsegment"
)

// This file gives a subnet its direct path back for a while, once handshakes.go or arrivals.go has found that its
// devices have no path in the tunnel.

const (
	// Before a subnet is suspended, up to maxKeepalives of its other connections get a TCP keepalive, and have
	// keepaliveTimeout to answer.
	maxKeepalives    = 16
	keepaliveTimeout = 1500 * time.Millisecond
	// If no connection answers, the subnet is suspended for minSuspension. That time doubles with each suspension,
	// up to maxSuspension, because each new try resets the devices.
	minSuspension, maxSuspension = time.Hour, 24 * time.Hour
)

// A suspension is a period in which a subnet is not steered.
type suspension struct {
	until, length time.Duration
	why           error
}

// keepalives returns TCP keepalives for the most recently active connections from a prefix. The caller holds mu.
func (s *server) keepalives(prefix netip.Prefix) (packets [][]byte) {
	for _, client := range s.flows.latest(prefix, maxKeepalives) {
		f := s.flows.flows[client]
		packets = append(packets, tcpsegment.AppendKeepalive(nil, s.address, client, uint32(f.acked), uint32(f.next)))
	}
	return packets
}

// suspend takes a subnet out of a server's plan for a while. The caller holds the site's lock.
func (s *Site) suspend(v *server, source netip.Prefix, why error) {
	if v.suspended == nil {
		v.suspended = map[netip.Prefix]suspension{}
	}
	length := min(max(2*v.suspended[source].length, minSuspension), maxSuspension)
	v.suspended[source] = suspension{until: s.now() + length, length: length, why: why}
	s.replan()
}

// whySuspended returns why a subnet is not steered to a server at present, or nil. The caller holds the site's lock.
func (s *Site) whySuspended(subnet netip.Prefix, address netip.AddrPort) error {
	if v := s.server(address); v != nil && s.now() < v.suspended[subnet].until {
		return v.suspended[subnet].why
	}
	return nil
}

// nextTry returns when the first suspended subnet will be steered again, or never.
func (s *server) nextTry(now time.Duration) time.Duration {
	next := never
	for _, t := range s.suspended {
		if now < t.until {
			next = min(next, t.until)
		}
	}
	return next
}
