package observe

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

// maxInstances limits the peer's process instances that are remembered. The oldest is evicted.
const maxInstances = 8

// Symptoms collects signs of misconfiguration from one peer's traffic.
type Symptoms struct {
	mu        sync.Mutex
	refused   status.RefusedPacket
	refusedAt time.Duration
	key       tunnel.Fingerprint // The instances have used this key.
	instances [][8]byte          // The current instance is last.
	remote    string             // remote is the address of the current instance.
	isDialed  bool               // isDialed means that this gateway has connected to the current instance.
	clones    []string
	clonedAt  time.Duration

	rejected   netip.AddrPort
	rejectedAt time.Duration
}

// Refused records a packet that the peer was not permitted to send.
func (s *Symptoms) Refused(now time.Duration, p status.RefusedPacket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused = p
	s.refusedAt = now
}

// SetKey records the key of the next Hello. Processes with different keys are not clones.
func (s *Symptoms) SetKey(key tunnel.Fingerprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key != s.key {
		s.key = key
		s.instances = nil
	}
}

// Rejected records that the peer's reach setting denied a destination.
// It reports false if that repeats the previous rejection within a second.
func (s *Symptoms) Rejected(now time.Duration, to netip.AddrPort) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew = to != s.rejected || now-s.rejectedAt >= time.Second
	s.rejected = to
	s.rejectedAt = now
	return isNew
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
//
// Two instances that this gateway has dialed are replicas behind one endpoint, which share their key by design.
func (s *Symptoms) Hello(now time.Duration, instance [8]byte, remote string, isDialed bool) (clones []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.Index(s.instances, instance); at >= 0 {
		if areReplicas := isDialed && s.isDialed; at < len(s.instances)-1 && !areReplicas {
			both := []string{min(s.remote, remote), max(s.remote, remote)}
			if s.clones == nil || now-s.clonedAt >= status.Recent {
				clones = both
			}
			s.clones = both
			s.clonedAt = now
		}
		s.instances = slices.Delete(s.instances, at, at+1)
	} else if len(s.instances) == maxInstances {
		s.instances = slices.Delete(s.instances, 0, 1)
	}
	s.instances = append(s.instances, instance)
	s.remote = remote
	s.isDialed = isDialed
	return clones
}

// Status returns the recent symptoms, without those of [Attempts.Report].
func (s *Symptoms) Status(now time.Duration) status.Symptoms {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out status.Symptoms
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
