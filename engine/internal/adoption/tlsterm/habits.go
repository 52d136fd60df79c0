package tlsterm

import (
	"crypto/tls"
	"fmt"
	"sync"
	"time"

	"sheaf/engine/internal/adoption/keyless"
)

const (
	// obstacleTime is how long the hub relies on what the broker has answered to an offer. Finding it out again costs
	// the broker a second connection, and the device nothing.
	obstacleTime = time.Minute
	// maxObstacles bounds the offers for which that is remembered. At the bound, all are forgotten.
	maxObstacles = 64
)

// habits holds what the hub's own handshakes have shown about a broker. A device can at most make the hub find
// that out again. The zero value knows nothing, and is safe for concurrent use.
type habits struct {
	mu           sync.Mutex
	stopsAtTLS12 bool
	// sendsTickets has the versions of TLS for which that is known.
	sendsTickets map[uint16]bool
	obstacles    map[string]obstacle
	// answers has the offers for which the hub could imitate the broker's last answer, each with the request in that answer.
	// A hub without a client CA can imitate a request only if the broker does not insist on it.
	answers map[string]request
	// last is the latest of the obstacles, unless they have been forgotten on purpose.
	last obstacle
}

// An obstacle is an answer of the broker that the hub cannot imitate.
type obstacle struct {
	why error
	at  time.Time
}

// manner returns how the broker is expected to answer an offer.
func (h *habits) manner(o *keyless.Offer) keyless.Manner {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mannerWith(o, o.HasTLS13 && !h.stopsAtTLS12)
}

// noteVersion records the version with which the broker has answered an offer, and returns the manner that follows.
func (h *habits) noteVersion(o *keyless.Offer, version uint16) keyless.Manner {
	h.mu.Lock()
	defer h.mu.Unlock()
	isTLS13 := version == tls.VersionTLS13
	if o.HasTLS13 {
		h.stopsAtTLS12 = !isTLS13
	}
	return h.mannerWith(o, isTLS13)
}

// mannerWith returns the manner for a known version. The caller holds mu.
func (h *habits) mannerWith(o *keyless.Offer, isTLS13 bool) keyless.Manner {
	if isTLS13 {
		return keyless.Manner{SendsTickets: h.sendsTickets[tls.VersionTLS13]}
	}
	return keyless.Manner{StopsAtTLS12: o.HasTLS13, SendsTickets: h.sendsTickets[tls.VersionTLS12]}
}

func (h *habits) noteTickets(version uint16, isSent bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sendsTickets == nil {
		h.sendsTickets = map[uint16]bool{}
	}
	h.sendsTickets[version] = isSent
}

func (h *habits) knowsTickets(version uint16) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, isKnown := h.sendsTickets[version]
	return isKnown
}

func offerKey(o *keyless.Offer) string {
	return fmt.Sprintf("%q %q %v %v", o.ServerName, o.Protocols, o.HasTLS13, o.WantsStaple)
}

// noteObstacle records why the hub cannot imitate the broker's answer to an offer. Other offers may get another answer.
func (h *habits) noteObstacle(o *keyless.Offer, why error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.obstacles == nil || len(h.obstacles) == maxObstacles {
		h.obstacles = map[string]obstacle{}
	}
	h.last = obstacle{why: why, at: time.Now()}
	h.obstacles[offerKey(o)] = h.last
	delete(h.answers, offerKey(o))
}

// noteSuccess records that the hub can imitate the broker's answer to an offer.
func (h *habits) noteSuccess(o *keyless.Offer, r request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.answers == nil || len(h.answers) == maxObstacles {
		h.answers = map[string]request{}
	}
	h.answers[offerKey(o)] = r
}

// lastRequest returns the request in the broker's last answer to an offer, and reports whether the hub could imitate
// that answer.
func (h *habits) lastRequest(o *keyless.Offer) (_ request, canImitate bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last, canImitate := h.answers[offerKey(o)]
	return last, canImitate
}

// canImitate reports whether the broker's last answer to an offer has shown that an obstacle is gone.
func (h *habits) canImitate(o *keyless.Offer) bool {
	_, canImitate := h.lastRequest(o)
	return canImitate
}

// forgetAnswers makes the hub find out again which answers it can imitate.
func (h *habits) forgetAnswers() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.answers = nil
}

// obstacleFor returns why the hub could not imitate the broker's last answer to an offer, if that was recent.
func (h *habits) obstacleFor(o *keyless.Offer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if found := h.obstacles[offerKey(o)]; time.Since(found.at) < obstacleTime {
		return found.why
	}
	return nil
}

func (h *habits) lastObstacle() obstacle {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// forget drops what may have kept connections encrypted, because the broker may have changed.
func (h *habits) forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.obstacles, h.last, h.stopsAtTLS12 = nil, obstacle{}, false
}

// A ticketWatch is the session cache of a visit's handshake. It keeps no session, and notes whether there was a ticket.
type ticketWatch struct{ *visit }

// Get implements [tls.ClientSessionCache].
func (ticketWatch) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

// Put implements [tls.ClientSessionCache].
func (w ticketWatch) Put(_ string, session *tls.ClientSessionState) {
	if session != nil {
		w.hasTicket.Store(true)
		w.habits.noteTickets(w.version, true)
	}
}

// NeedsAnswer makes the first handshake with a broker run to its end before the device is answered, unless its last
// flight may have to carry a copy of the device's certificate.
func (w ticketWatch) NeedsAnswer() bool {
	mayCopy := w.request.isMade && w.authority != nil
	return !mayCopy && !w.habits.knowsTickets(w.version) || w.triesWithoutCertificate()
}
