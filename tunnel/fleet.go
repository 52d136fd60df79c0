package tunnel

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// reconnectRate is how many sites per second should return to a listener that has just restarted.
	// Their handshakes, lanes and split connections take about one core. A slower listener refuses the excess.
	reconnectRate = 100
	// notifyRate is how many sites per second a listener notifies of its restart. Each answers with a ping.
	// quic-go queues only four stateless resets, and a site that gets none repeats its ping and
	// probes every transport.
	notifyRate = 500
	// A reconnect window travels as one byte: windowFlag plus the number of seconds.
	windowFlag = 0x80
	maxWindow  = 0x7f
)

// reconnectWindow returns the encoded window for the listener's sites. It also counts those in the state
// file, because few are connected when the first ones return after a restart.
func (t *Tunnel) reconnectWindow() byte { return encodeWindow(max(t.connected.len(), t.book.Len())) }

// hasOutgrown reports whether a window exceeds the one that a site has by more than a quarter.
func hasOutgrown(window, sent time.Duration) bool { return window > sent+sent/4 }

// encodeWindow returns the reconnect window for a fleet of the given size, or 0 if it needs none.
func encodeWindow(connected int) byte {
	if connected < reconnectRate {
		return 0
	}
	return windowFlag | byte(min(connected/reconnectRate, maxWindow))
}

// notifyDelay returns how long a restarted listener waits before it notifies one of its known sites.
func notifyDelay(known int) time.Duration {
	if known < reconnectRate {
		return 0
	}
	return rand.N(time.Duration(known) * time.Second / notifyRate)
}

func decodeWindow(b byte) time.Duration { return time.Duration(b&maxWindow) * time.Second }

// A subset holds some of a tunnel's peers, so that work for them need not visit the others. The
// zero value is empty. It is safe for concurrent use.
type subset struct {
	mu    sync.Mutex
	peers map[*Peer]struct{}
}

func (s *subset) set(p *Peer, member bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !member:
		delete(s.peers, p)
	case s.peers == nil:
		s.peers = map[*Peer]struct{}{p: {}}
	default:
		s.peers[p] = struct{}{}
	}
}

func (s *subset) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.peers)
}

func (s *subset) all() []*Peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.peers))
}
