package conntrack

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// maxSplitEnds bounds a generation of splitEnds at about 40 kB. A full generation ends early.
	maxSplitEnds = 1500
	// splitEndTime is the length of a generation. A host answers a repeated FIN for as long as it stays in TIME-WAIT,
	// which is at most this long (RFC 9293 section 3.4.2).
	splitEndTime = 4 * time.Minute
)

var splitEndSeed = maphash.MakeSeed()

// splitEnds remembers the split connections that have ended lately. The gateway's stack no longer takes their late
// segments, which look just like those of a subscriber from before split mode.
type splitEnds struct {
	// mu is separate from the table's lock, which is held while a [Filter] calls into split mode.
	mu sync.Mutex
	// current and previous are two generations of hashed keys. The former began at since.
	current, previous map[uint64]struct{}
	since             time.Duration
}

// Diverted records a host's packet that split mode has taken. It takes the lock only if that ends a connection.
func (t *Table) Diverted(now time.Duration, h *ip.Header) {
	b := segment(h)
	if b == nil || !b.Flags().Intersects(header.TCPFlagFin|header.TCPFlagRst) {
		return
	}

	t.splitEnds.add(now, parsers.KeyOf(h))
}

// SplitEnded records the end of a split connection. If the gateway resets it, no host's packet shows that end.
// The caller may hold split mode's locks.
func (t *Table) SplitEnded(now time.Duration, local, remote netip.AddrPort) {
	t.splitEnds.add(now, layer4.TCPFlow(local, remote))
}

// SplitLost records the end of a split connection that this gateway has never had, as after a crash.
// The table may already have taken the host's segments for a connection in packet mode.
func (t *Table) SplitLost(now time.Duration, local, remote netip.AddrPort) {
	key := layer4.TCPFlow(local, remote)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.splitEnds.add(now, key)
	delete(t.conns, key)
}

func (s *splitEnds) add(now time.Duration, key parsers.FlowKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || len(s.current) == maxSplitEnds || now-s.since >= splitEndTime {
		s.previous = s.current
		s.current = make(map[uint64]struct{})
		s.since = now
	}
	s.current[maphash.Comparable(splitEndSeed, key)] = struct{}{}
}

func (s *splitEnds) has(key parsers.FlowKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	hash := maphash.Comparable(splitEndSeed, key)
	_, isCurrent := s.current[hash]
	_, isPrevious := s.previous[hash]
	return isCurrent || isPrevious
}

// remove forgets a connection, because a new one has the same ports.
func (s *splitEnds) remove(key parsers.FlowKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hash := maphash.Comparable(splitEndSeed, key)
	delete(s.current, hash)
	delete(s.previous, hash)
}
