package monitor

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/packet"
	"sheaf/engine/status"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

const (
	// A host counts as silent after a SYN, its first retransmission (RFC 6298 section 2.1), and
	// enough time for a reply to that.
	silentTries, silentAfter = 2, 2 * time.Second
	// maxAwaited limits the hosts that are tracked at each end. The host with the fewest attempts
	// is evicted first, so that a network scan cannot hide a silent broker.
	maxAwaited = 8
	// maxInstances limits the peer's process instances that are remembered. The oldest is evicted.
	maxInstances = 8
)

// Symptoms collects signs of misconfiguration from one peer's traffic.
type Symptoms struct {
	mu        sync.Mutex
	answered  uint64
	awaited   [2][maxAwaited]awaitedHost // awaited is indexed by the direction of the requests.
	refused   status.RefusedPacket
	refusedAt time.Duration
	key       tunnel.Fingerprint // The instances have used this key.
	instances [][8]byte          // The current instance is last.
	remote    string             // remote is the address of the current instance.
	clones    []string
	clonedAt  time.Duration

	rejected   netip.AddrPort
	rejectedAt time.Duration
}

// opening reports whether a packet is a SYN or a ping, or the reply to one.
func opening(h *ip.Header) (request, reply bool) {
	if h.Proto != ip.TCP {
		return packet.Echo(h)
	}
	const syn, ack, rst = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagRst
	flags := packet.TCPFlags(h) & (syn | ack | rst)
	return flags == syn, flags == syn|ack || flags == rst|ack
}

// Observe examines a packet that is being carried. It does not allocate, and takes the lock only for
// SYNs, pings and their replies.
func (s *Symptoms) Observe(now time.Duration, direction tunnel.Direction, h *ip.Header) {
	request, reply := opening(h)
	if !request && !reply || h.Dst().IsMulticast() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if reply {
		s.answered++
		if slot := s.slot(now, 1-direction, h.Src()); slot.Host == h.Src() {
			*slot = awaitedHost{}
		}
		return
	}
	slot := s.slot(now, direction, h.Dst())
	if slot.Host != h.Dst() {
		*slot = awaitedHost{SilentHost: status.SilentHost{Host: h.Dst()}, first: now}
	}
	slot.From, slot.last = h.Src(), now
	slot.Tries++
}

// ObserveReply is like Observe for a host's packet that ends in split mode. Only a server's answer counts,
// because the gateway itself answers a client's SYN.
func (s *Symptoms) ObserveReply(now time.Duration, h *ip.Header) {
	if _, reply := opening(h); reply {
		s.Observe(now, tunnel.Sent, h)
	}
}

// slot returns a host's entry, or else the entry to evict for it.
func (s *Symptoms) slot(now time.Duration, direction tunnel.Direction, host netip.Addr) *awaitedHost {
	least := &s.awaited[direction][0]
	for i := range s.awaited[direction] {
		h := &s.awaited[direction][i]
		if now-h.last >= status.Recent {
			*h = awaitedHost{}
		}
		if h.Host == host {
			return h
		}
		if h.Tries < least.Tries || h.Tries == least.Tries && h.last < least.last {
			least = h
		}
	}
	return least
}

// Refused records a packet that the peer was not permitted to send.
func (s *Symptoms) Refused(now time.Duration, p status.RefusedPacket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused, s.refusedAt = p, now
}

// SetKey records the key of the next Hello. Processes with different keys are not clones.
func (s *Symptoms) SetKey(key tunnel.Fingerprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key != s.key {
		s.key, s.instances = key, nil
	}
}

// Rejected records that the peer's reach setting denied a destination, which explains its silence.
// It reports false if that repeats the previous rejection within a second.
func (s *Symptoms) Rejected(now time.Duration, to netip.AddrPort) (news bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slot := s.slot(now, tunnel.Sent, to.Addr()); slot.Host == to.Addr() {
		*slot = awaitedHost{}
	}
	news = to != s.rejected || now-s.rejectedAt >= time.Second
	s.rejected, s.rejectedAt = to, now
	return news
}

// RejectedSince reports whether the last rejection is about this destination and not older than start.
func (s *Symptoms) RejectedSince(start time.Duration, to netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rejected == to && s.rejectedAt >= start
}

// Hello records which process instance of the peer connected, and from where. A restarted process never
// returns, so an earlier instance that does has a clone. Hello then returns the addresses of both,
// unless clones were seen recently.
func (s *Symptoms) Hello(now time.Duration, instance [8]byte, remote string) (clones []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.Index(s.instances, instance); at >= 0 {
		if at < len(s.instances)-1 {
			both := []string{min(s.remote, remote), max(s.remote, remote)}
			if s.clones == nil || now-s.clonedAt >= status.Recent {
				clones = both
			}
			s.clones, s.clonedAt = both, now
		}
		s.instances = slices.Delete(s.instances, at, at+1)
	} else if len(s.instances) == maxInstances {
		s.instances = slices.Delete(s.instances, 0, 1)
	}
	s.instances, s.remote = append(s.instances, instance), remote
	return clones
}

// Status returns the recent symptoms.
func (s *Symptoms) Status(now time.Duration) status.Symptoms {
	s.mu.Lock()
	defer s.mu.Unlock()
	silent := func(direction tunnel.Direction) (hosts []status.SilentHost) {
		for _, h := range s.awaited[direction] {
			if h.Tries >= silentTries && now-h.first >= silentAfter && now-h.last < status.Recent {
				hosts = append(hosts, h.SilentHost)
			}
		}
		return hosts
	}
	out := status.Symptoms{Answered: s.answered, SilentHere: silent(tunnel.Received), SilentThere: silent(tunnel.Sent)}
	if now-s.refusedAt < status.Recent {
		out.Refused = s.refused
	}
	if now-s.rejectedAt < status.Recent {
		out.Rejected = s.rejected
	}
	if now-s.clonedAt < status.Recent {
		out.Clones = slices.Clone(s.clones)
	}
	return out
}

// awaitedHost is a host that has not replied yet, with the times of the first and last attempt.
type awaitedHost struct {
	status.SilentHost
	first, last time.Duration
}
