// Package admission bounds the resources that unauthenticated clients can take from a
// listener, and keeps them from locking peers out.
//
// Handshakes are sorted into pools by what is known about them, and compete
// only within a pool. A full pool evicts a random entry for each new handshake,
// so an attacker cannot lock others out by occupying its slots (as in RFC 4987
// section 3.4). A handshake moves to a more trusted pool when its ClientHello
// carries a peer's [Token].
//
// # Limitations
//
//   - Whoever knows a peer's fingerprint, or has observed its handshake, has its token, which grants only a slot.
//     Such handshakes use CPU time without a rate limit. They compete with that peer for slots, unless the peer
//     connects from a known address and the attacker does not.
//   - Anyone with a token can ask the listener whether that key is still configured, at most 200 times a second in
//     total. Probes from unknown addresses get at most 1,000 one-byte replies a second.
//   - A QUIC handshake whose first message is never completed cannot be evicted before it times out. When too many
//     have piled up, new QUIC handshakes from that address, or in that pool, are refused.
package admission

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/peering"
)

type pool uint8

const (
	unproven            pool = iota // The source address of a QUIC packet may be forged.
	unknownNetwork                  // The address is proven.
	knownNetwork                    // A peer has authenticated or is configured there.
	withToken                       // The ClientHello has a peer's token.
	withTokenAndNetwork             // It has a token and comes from a known network.
	numPools
)

// Limits apply to each pool of a table.
type Limits struct {
	// Unproven is the size of the pool for unvalidated addresses. Further clients
	// get a Retry (RFC 9000 section 8.1.2).
	Unproven int
	// Slots is the size of the other pools. The pools for known networks and for tokens grow with
	// the number of peers, by at most maxSlots.
	Slots int
	// PerSource limits one /32 or /64 or, with tokens, one peer. A network gets
	// one more slot for each further peer that is known there, because a whole
	// fleet may be behind one NAT address.
	PerSource int
	// Hellos is how many ClientHellos without a token are answered per second.
	Hellos int
}

// DefaultLimits leave room for several sites behind one address, whose handshakes may overlap.
var DefaultLimits = Limits{Unproven: 32, Slots: 128, PerSource: 16, Hellos: 100}

const (
	// maxSlots lets 100 sites per second connect even if each handshake takes 10 s.
	maxSlots = 1024
	// HandshakeTimeout allows for repeated losses on the worst supported link,
	// because the path has not been measured yet. It also applies in a full pool,
	// which eviction keeps bounded. If handshakes that cannot be evicted overfill
	// a pool, the timeout shrinks, and reaches crowdedTimeout at 150 %.
	HandshakeTimeout = 3 * time.Minute
	// crowdedTimeout still lets a handshake without loss finish on that link, where a flight is
	// answered after a 10 s round trip and two full packets each way at 4.8 kbit/s.
	crowdedTimeout = 20 * time.Second
	// quic-go cannot end a connection whose ClientHello is incomplete, so an
	// evicted one stays until its deadline. A pool may therefore exceed its size
	// by the factor overcommit, and a source by sourceOvercommit. New handshakes
	// are refused only at these limits.
	overcommit       = 2
	sourceOvercommit = 4
)

// ErrBusy reports that a listener has no room or CPU time for a handshake.
var ErrBusy = errors.New("too many handshakes")

// A Table holds the unfinished handshakes of one transport.
type Table struct {
	limits Limits
	peers  func() int
	hellos [withToken]*rate.Limiter

	mu    sync.Mutex
	pools [numPools][]*Entry
	stats peering.CallStats
}

// A source is the party that a handshake counts against: a network or a peer.
type source struct {
	network netip.Prefix
	peer    string
}

// An Entry is an unfinished handshake. The table's mutex guards it.
type Entry struct {
	pool   pool
	source source
	// neighbours counts the further peers that are known at the source network.
	neighbours int
	end        func() // It is nil while the handshake cannot be ended.
	evicted    bool
	left       bool
}

// NewTable returns an empty table. The function peers returns the number of configured peers.
func NewTable(limits Limits, peers func() int) *Table {
	t := &Table{limits: limits, peers: peers}
	for i := range t.hellos {
		t.hellos[i] = rate.NewLimiter(rate.Limit(limits.Hellos), limits.Hellos)
	}
	return t
}

// Retry reports whether a QUIC client must prove its address first.
func (t *Table) Retry() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	full := len(t.pools[unproven]) >= t.limits.Unproven
	if full {
		t.stats.Retries++
	}
	return full
}

// competitors returns the entries in e's pool, which are borrowed while the caller holds mu, and a copy of
// those among them with the same source.
func (t *Table) competitors(e *Entry) (all, sameSource []*Entry) {
	for _, o := range t.pools[e.pool] {
		if o.source == e.source && e.pool != unproven {
			sameSource = append(sameSource, o)
		}
	}
	return t.pools[e.pool], sameSource
}

// slots returns the capacity of e's pool.
func (t *Table) slots(e *Entry) int {
	switch e.pool {
	case unproven:
		return t.limits.Unproven
	case knownNetwork: // One network cannot fill the pool, even with sourceOvercommit.
		return t.limits.Slots + min(sourceOvercommit*max(t.peers()-1, 0), maxSlots)
	case withToken, withTokenAndNetwork:
		return max(t.limits.Slots, min(2*t.peers(), maxSlots))
	}
	return t.limits.Slots
}

// share returns how many slots e's source may use.
func (t *Table) share(e *Entry) int {
	return t.limits.PerSource + min(e.neighbours, maxSlots/sourceOvercommit)
}

// Timeout returns the time limit for a handshake that is about to enter.
func (t *Table) Timeout(e *Entry) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	all, sameSource := t.competitors(e)
	fill := max(float64(len(all))/float64(t.slots(e)), float64(len(sameSource))/float64(t.share(e)))
	return HandshakeTimeout - time.Duration(min(max(2*(fill-1), 0), 1)*float64(HandshakeTimeout-crowdedTimeout))
}

// Enter admits a handshake. It fails with ErrBusy only at the overcommit
// limits.
func (t *Table) Enter(e *Entry) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if all, sameSource := t.competitors(e); len(all) >= overcommit*t.slots(e) ||
		len(sameSource) >= sourceOvercommit*t.share(e) {
		t.stats.Busy++
		return ErrBusy
	}
	t.place(e)
	return nil
}

// place adds an entry to its pool, evicting another if needed. The caller holds mu.
func (t *Table) place(e *Entry) {
	all, sameSource := t.competitors(e)
	evicted := func(o *Entry) bool { return o.evicted }
	sameSource = slices.DeleteFunc(sameSource, evicted)
	if len(sameSource) >= t.share(e) {
		t.evict(sameSource[rand.N(len(sameSource))])
	} else if len(all) >= t.slots(e) {
		all = slices.DeleteFunc(slices.Clone(all), evicted)
		if len(all) >= t.slots(e) {
			t.evict(all[rand.N(len(all))])
		}
	}
	t.pools[e.pool] = append(t.pools[e.pool], e)
}

// evict marks an entry as evicted and ends its handshake as soon as that is
// possible. The caller holds mu.
func (t *Table) evict(e *Entry) {
	e.evicted = true
	if e.end != nil {
		t.remove(e)
		e.left = true
		t.stats.Evicted++
		e.end()
	}
}

// remove takes an entry out of its pool. The caller holds mu.
func (t *Table) remove(e *Entry) {
	t.pools[e.pool] = slices.DeleteFunc(t.pools[e.pool], func(o *Entry) bool { return o == e })
}

// Shed ends all handshakes without a token, to free their file descriptors.
func (t *Table) Shed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range slices.Concat(t.pools[:withToken]...) {
		t.evict(e)
	}
}

// Hello notes that a ClientHello has arrived, with the named peer's token or, if peer is
// empty, with none. It reports whether the handshake may use CPU time for an answer.
func (t *Table) Hello(e *Entry, peer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case e.left:
		return false
	case peer == "":
		return !e.evicted && t.hellos[e.pool].Allow()
	}
	t.remove(e)
	to := withToken
	if e.pool == knownNetwork {
		to = withTokenAndNetwork
	}
	e.pool = to
	e.source = source{peer: peer}
	e.neighbours = 0
	e.evicted = false
	t.place(e)
	return true
}

// OnEvict sets the function that ends a handshake. It must not block.
func (t *Table) OnEvict(e *Entry, end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.end = end
	if e.evicted && !e.left {
		t.evict(e)
	}
}

// Leave records the result of a handshake, where nil means that a peer has
// authenticated. It returns false if the entry was evicted or has already left.
// Only the first call counts.
func (t *Table) Leave(e *Entry, err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.left {
		return false
	}
	t.remove(e)
	e.left = true
	switch {
	case e.evicted:
		t.stats.Evicted++
	case err == nil:
		t.stats.Accepted++
	case errors.Is(err, ErrBusy):
		t.stats.Busy++
	case errors.Is(err, identity.ErrProtocol), errors.Is(err, identity.ErrUnknownPeer):
		t.stats.Refused++
	default:
		t.stats.Unfinished++
	}
	return !e.evicted
}

// Stats returns the counters.
func (t *Table) Stats() peering.CallStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stats
	for _, entries := range t.pools {
		s.HalfOpen += len(entries)
	}
	return s
}
