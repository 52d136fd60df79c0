package tunnel

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Calls that have not proved a key yet are half open. They are kept in shares, by what
// is known of them so far, and compete only within one: where it is full a random one
// gives way to the newcomer, so that holding places keeps nobody out (RFC 4987 section
// 3.4 recycles half-open connections of TCP so). A call moves to another share when its
// ClientHello, the first thing that it says, has a peer's token.
type share uint8

const (
	unproven   share = iota // over QUIC, before Retry: the address may be anybody's
	strange                 // from any other address than
	familiar                // one where a peer was authenticated, or is configured
	token                   // with a peer's token
	tokenThere              // and from a familiar address
	numShares
)

// halfOpenLimits are those of each share of one carrier.
type halfOpenLimits struct {
	unproven  int // places of that share; further callers get a Retry (RFC 9000 section 8.1.2)
	places    int // of each other one; with tokens at least two for each peer
	perSource int // of one /32 or /64 or, with tokens, of one peer
	hellos    int // without a token that are answered in a second, and at once
}

// defaultHalfOpen are chosen, not measured: a peer makes maxCalls at a time at most.
var defaultHalfOpen = halfOpenLimits{unproven: 32, places: 128, perSource: 16, hellos: 100}

const (
	// handshakeTimeout is how long a handshake may take while its share is at most half
	// full: eight round trips by satellite (600 ms). From there it shrinks to
	// crowdedTimeout, which has room for the one that it takes.
	handshakeTimeout = 5 * time.Second
	crowdedTimeout   = time.Second
	// overhang is by what factor a share's calls may be more than its places, and
	// sourceOverhang a source's. quic-go lets nobody end a connection whose ClientHello is
	// not complete: one that has lost its place stays until its deadline. At these bounds,
	// and only there, the newcomer gets no place.
	overhang, sourceOverhang = 2, 4
)

// errBusy is why a call is turned away for which there is no room or no time.
var errBusy = errors.New("too many handshakes")

// CallStats count the calls that came in over one carrier. Each is half open until it
// is one of Accepted to Unfinished.
type CallStats struct {
	HalfOpen   int    `json:"half_open"`  // now
	Accepted   uint64 `json:"accepted"`   // proved a peer's key
	Refused    uint64 `json:"refused"`    // had another key, or another protocol
	Evicted    uint64 `json:"evicted"`    // gave way to a newer one
	Busy       uint64 `json:"busy"`       // came too fast
	Unfinished uint64 `json:"unfinished"` // missed the deadline, or were broken off
	Retries    uint64 `json:"retries"`    // packets of QUIC whose sender was asked to prove its address
}

// A halfOpen is the table of half-open calls of one carrier.
type halfOpen struct {
	limits halfOpenLimits
	hellos [token]*rate.Limiter

	mu     sync.Mutex
	shares [numShares][]*caller
	stats  CallStats
}

// A source is who answers for a call: a network or, by its token, a peer.
type source struct {
	network netip.Prefix
	peer    *Peer
}

// A caller is a half-open call.
type caller struct {
	roster *roster // whose certificate answers it

	// Under the table's mu, once it has entered.

	share   share
	source  source
	end     func() // ends it without waiting; nil while that cannot be done
	evicted bool
	left    bool
}

func newHalfOpen(limits halfOpenLimits) *halfOpen {
	h := &halfOpen{limits: limits}
	for i := range h.hellos {
		h.hellos[i] = rate.NewLimiter(rate.Limit(limits.hellos), limits.hellos)
	}
	return h
}

// retry reports whether a caller over QUIC has to prove its address first.
func (h *halfOpen) retry() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	full := len(h.shares[unproven]) >= h.limits.unproven
	if full {
		h.stats.Retries++
	}
	return full
}

// rivals returns the calls of c's share, and those among them of its source; both are
// copies. mu is held.
func (h *halfOpen) rivals(c *caller) (all, near []*caller) {
	for _, o := range h.shares[c.share] {
		if o.source == c.source && c.share != unproven {
			near = append(near, o)
		}
	}
	return slices.Clone(h.shares[c.share]), near
}

// places returns those of c's share.
func (h *halfOpen) places(c *caller) int {
	switch c.share {
	case unproven:
		return h.limits.unproven
	case token, tokenThere:
		return max(h.limits.places, 2*len(c.roster.peers))
	}
	return h.limits.places
}

// timeout returns how long a call may take that is about to enter.
func (h *halfOpen) timeout(c *caller) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	all, near := h.rivals(c)
	fill := max(float64(len(all))/float64(h.places(c)), float64(len(near))/float64(h.limits.perSource))
	return handshakeTimeout - time.Duration(min(max(2*fill-1, 0), 1)*float64(handshakeTimeout-crowdedTimeout))
}

// enter gives a call a place. It fails, with errBusy, only at the bound of overhang.
func (h *halfOpen) enter(c *caller) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if all, near := h.rivals(c); len(all) >= overhang*h.places(c) || len(near) >= sourceOverhang*h.limits.perSource {
		h.stats.Busy++
		return errBusy
	}
	h.place(c)
	return nil
}

// place adds a call to its share, if need be in the place of another. mu is held.
func (h *halfOpen) place(c *caller) {
	all, near := h.rivals(c)
	evicted := func(o *caller) bool { return o.evicted }
	if near = slices.DeleteFunc(near, evicted); len(near) >= h.limits.perSource {
		h.evict(near[rand.N(len(near))])
	} else if all = slices.DeleteFunc(all, evicted); len(all) >= h.places(c) {
		h.evict(all[rand.N(len(all))])
	}
	h.shares[c.share] = append(h.shares[c.share], c)
}

// evict takes a call's place, and ends it as soon as that can be done. mu is held.
func (h *halfOpen) evict(c *caller) {
	c.evicted = true
	if c.end != nil {
		h.remove(c)
		c.left = true
		h.stats.Evicted++
		c.end()
	}
}

// remove takes a call out of its share. mu is held.
func (h *halfOpen) remove(c *caller) {
	h.shares[c.share] = slices.DeleteFunc(h.shares[c.share], func(o *caller) bool { return o == c })
}

// shed ends the calls without a token, for the sake of their descriptors.
func (h *halfOpen) shed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range slices.Concat(h.shares[:token]...) {
		h.evict(c)
	}
}

// hello notes that a call's ClientHello has come, with the token of a peer or of nil,
// and reports whether it is worth the arithmetic of an answer.
func (h *halfOpen) hello(c *caller, of *Peer) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case c.left:
		return false
	case of == nil:
		return !c.evicted && h.hellos[c.share].Allow()
	}
	h.remove(c)
	to := token
	if c.share == familiar {
		to = tokenThere
	}
	c.share, c.source, c.evicted = to, source{peer: of}, false
	h.place(c)
	return true
}

// endsBy says how a call can be ended from now on.
func (h *halfOpen) endsBy(c *caller, end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.end = end
	if c.evicted && !c.left {
		h.evict(c)
	}
}

// leave notes how a handshake has ended, nil for with a peer's key. It reports whether
// the call had its place until then; only the first time counts.
func (h *halfOpen) leave(c *caller, err error) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.left {
		return false
	}
	h.remove(c)
	c.left = true
	switch {
	case c.evicted:
		h.stats.Evicted++
	case err == nil:
		h.stats.Accepted++
	case errors.Is(err, errBusy):
		h.stats.Busy++
	case errors.Is(err, ErrProtocol), errors.Is(err, ErrUnknownPeer):
		h.stats.Refused++
	default:
		h.stats.Unfinished++
	}
	return !c.evicted
}

func (h *halfOpen) snapshot() CallStats {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.stats
	for _, calls := range h.shares {
		s.HalfOpen += len(calls)
	}
	return s
}
