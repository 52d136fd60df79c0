package steer

import (
	"net/netip"
	"time"

	"sheaf/internal/base/tcpsegment"
)

// This file gives a subnet its direct path back for a while, once handshakes.go or arrivals.go has found that its
// devices have no path in the tunnel.

const (
	// Before that, up to maxWitnesses other connections from the subnet get a keepalive, and witnessTime to answer it.
	maxWitnesses, witnessTime = 16, 1500 * time.Millisecond
	// If none does, the subnet is left alone for minStranding. That doubles each time, because each try resets the devices.
	minStranding, maxStranding = time.Hour, 24 * time.Hour
)

// A stranding is the time for which a subnet is not steered.
type stranding struct {
	until, length time.Duration
	why           error
}

// keepalives returns the packets for the witnesses in a prefix. The caller holds mu.
func (s *server) keepalives(prefix netip.Prefix) (packets [][]byte) {
	for _, client := range s.flows.latest(prefix, maxWitnesses) {
		f := s.flows.flows[client]
		packets = append(packets, tcpsegment.AppendKeepalive(nil, s.address, client, uint32(f.acked), uint32(f.next)))
	}
	return packets
}

// strand takes a subnet out of a server's plan. The caller holds the site's lock.
func (s *Site) strand(v *server, source netip.Prefix, why error) {
	if v.stranded == nil {
		v.stranded = map[netip.Prefix]stranding{}
	}
	length := min(max(2*v.stranded[source].length, minStranding), maxStranding)
	v.stranded[source] = stranding{until: s.now() + length, length: length, why: why}
	s.replan()
}

// whyStranded returns why a subnet is not steered to a server at present, or nil. The caller holds the site's lock.
func (s *Site) whyStranded(subnet netip.Prefix, address netip.AddrPort) error {
	if v := s.server(address); v != nil && s.now() < v.stranded[subnet].until {
		return v.stranded[subnet].why
	}
	return nil
}

// nextTry returns when the first stranded subnet will be steered again, or never.
func (s *server) nextTry(now time.Duration) time.Duration {
	next := never
	for _, t := range s.stranded {
		if now < t.until {
			next = min(next, t.until)
		}
	}
	return next
}
