package tlsterm

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"sheaf/engine/tlsterm/keyless"
)

const (
	// obstacleTime is how long the hub remembers that it cannot imitate the broker's answer to an offer. Checking again
	// costs the broker a second connection, and costs the device nothing.
	obstacleTime = time.Minute
	// maxObstacles limits the offers in each map of a profileCache. A full map is emptied.
	maxObstacles = 64
)

// A profileCache holds the broker's TLS profile, as the hub's own handshakes have shown it. A device cannot falsify an
// entry, and can at most make the hub learn it again. The zero value is empty, and is safe for concurrent use.
type profileCache struct {
	mu           sync.Mutex
	stopsAtTLS12 bool
	// sendsTickets says whether the broker sends session tickets, for each TLS version that has been observed.
	sendsTickets map[uint16]bool
	obstacles    map[string]obstacle
	// answers maps each offer whose last answer the hub could imitate to the certificate request in that answer. A hub
	// without a client CA can imitate a request only if the broker accepts clients without a certificate.
	answers map[string]request
	// last is the most recent obstacle. It lasts until forget is called, or until its certificate has been replaced.
	last obstacle
	// replaced is a certificate whose key the hub lacks, and which the broker no longer presents. It may be nil.
	replaced *x509.Certificate
	// recheckedAt is when the last recheck began, and doublings is how often the pause between rechecks has doubled.
	recheckedAt time.Time
	doublings   int
}

// An obstacle is an answer of the broker that the hub cannot imitate.
type obstacle struct {
	why error
	at  time.Time
}

// unknownLeaf returns the broker's certificate if the obstacle is that the hub lacks its key, and otherwise nil.
func (o obstacle) unknownLeaf() *x509.Certificate {
	unknown, _ := errors.AsType[unknownKeyError](o.why)
	return unknown.leaf
}

// expected returns the profile with which the broker is expected to answer an offer.
func (p *profileCache) expected(o *keyless.Offer) keyless.Profile {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.profileWith(o, o.HasTLS13 && !p.stopsAtTLS12)
}

// noteVersion records the TLS version with which the broker has answered an offer, and returns the resulting profile.
func (p *profileCache) noteVersion(o *keyless.Offer, version uint16) keyless.Profile {
	p.mu.Lock()
	defer p.mu.Unlock()
	isTLS13 := version == tls.VersionTLS13
	if o.HasTLS13 {
		p.stopsAtTLS12 = !isTLS13
	}
	return p.profileWith(o, isTLS13)
}

// profileWith returns the broker's profile for a known TLS version. The caller holds mu.
func (p *profileCache) profileWith(o *keyless.Offer, isTLS13 bool) keyless.Profile {
	if isTLS13 {
		return keyless.Profile{SendsTickets: p.sendsTickets[tls.VersionTLS13]}
	}
	return keyless.Profile{StopsAtTLS12: o.HasTLS13, SendsTickets: p.sendsTickets[tls.VersionTLS12]}
}

func (p *profileCache) noteTickets(version uint16, isSent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sendsTickets == nil {
		p.sendsTickets = map[uint16]bool{}
	}
	p.sendsTickets[version] = isSent
}

func (p *profileCache) knowsTickets(version uint16) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, isKnown := p.sendsTickets[version]
	return isKnown
}

func offerKey(o *keyless.Offer) string {
	return fmt.Sprintf("%q %q %v %v", o.ServerName, o.Protocols, o.HasTLS13, o.WantsStaple)
}

// noteObstacle records why the hub cannot imitate the broker's answer to an offer. Other offers may get another answer.
func (p *profileCache) noteObstacle(o *keyless.Offer, why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.obstacles == nil || len(p.obstacles) == maxObstacles {
		p.obstacles = map[string]obstacle{}
	}
	p.last = obstacle{why: why, at: time.Now()}
	p.obstacles[offerKey(o)] = p.last
	delete(p.answers, offerKey(o))
	if p.last.unknownLeaf().Equal(p.replaced) {
		p.replaced = nil
	}
}

// noteSuccess records that the hub can imitate the broker's answer to an offer.
func (p *profileCache) noteSuccess(o *keyless.Offer, r request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answers == nil || len(p.answers) == maxObstacles {
		p.answers = map[string]request{}
	}
	p.answers[offerKey(o)] = r
	if leaf := p.obstacles[offerKey(o)].unknownLeaf(); leaf != nil {
		delete(p.obstacles, offerKey(o))
		p.replace(leaf)
	}
}

// noteReplaced records that the broker has replaced a certificate with one whose key the hub has.
func (p *profileCache) noteReplaced(leaf *x509.Certificate) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replace(leaf)
}

// replace is noteReplaced for a caller that holds mu.
func (p *profileCache) replace(leaf *x509.Certificate) {
	p.replaced = leaf
	if leaf.Equal(p.last.unknownLeaf()) {
		p.last = obstacle{}
	}
}

func (p *profileCache) isReplaced(leaf *x509.Certificate) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return leaf.Equal(p.replaced)
}

// takeRecheck reports whether a recheck is due, and then begins the next pause. A device's handshake that has met
// the same obstacle also begins a pause.
func (p *profileCache) takeRecheck(r *recheck) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	pause := obstacleTime << p.doublings
	if time.Since(p.recheckedAt) < pause || r.unknown.Equal(p.replaced) {
		return false
	}
	if time.Since(p.obstacles[offerKey(&r.offer)].at) < pause {
		return false
	}
	p.recheckedAt = time.Now()
	p.doublings = min(p.doublings+1, maxDoublings)
	return true
}

// shortenPause makes the pause between rechecks start again at obstacleTime.
func (p *profileCache) shortenPause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.doublings = 0
}

// lastRequest returns the certificate request in the broker's last answer to an offer, and reports whether
// the hub could imitate that answer.
func (p *profileCache) lastRequest(o *keyless.Offer) (_ request, canImitate bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, canImitate := p.answers[offerKey(o)]
	return last, canImitate
}

// canImitate reports whether the hub could imitate the broker's last answer to an offer.
func (p *profileCache) canImitate(o *keyless.Offer) bool {
	_, canImitate := p.lastRequest(o)
	return canImitate
}

// forgetAnswers makes the hub find out again which answers it can imitate.
func (p *profileCache) forgetAnswers() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answers = nil
}

// obstacleFor returns why the hub could not imitate the broker's last answer to an offer. It returns nil if that answer
// is older than obstacleTime.
func (p *profileCache) obstacleFor(o *keyless.Offer) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found := p.obstacles[offerKey(o)]; time.Since(found.at) < obstacleTime {
		return found.why
	}
	return nil
}

func (p *profileCache) lastObstacle() obstacle {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// forget clears the obstacles and the limit on the TLS version, because the broker may have changed.
func (p *profileCache) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obstacles = nil
	p.last = obstacle{}
	p.stopsAtTLS12 = false
}

// A ticketWatch is the session cache of the hub's handshake with the broker. It stores no session,
// and only records that the broker has sent a ticket.
type ticketWatch struct{ *deviceConn }

// Get implements [tls.ClientSessionCache].
func (ticketWatch) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

// Put implements [tls.ClientSessionCache].
func (w ticketWatch) Put(_ string, session *tls.ClientSessionState) {
	if session != nil {
		w.hasTicket.Store(true)
		w.profiles.noteTickets(w.version, true)
	}
}

// NeedsAnswer reports whether the hub must complete its handshake with the broker before it answers the device. That is
// necessary to learn whether the broker sends tickets, or requires a certificate. It is impossible if the hub's last
// flight may have to carry a copy of the device's certificate.
func (w ticketWatch) NeedsAnswer() bool {
	mayCopy := w.request.isMade && w.authority != nil
	return (!mayCopy && !w.profiles.knowsTickets(w.version)) || w.triesWithoutCertificate()
}
