package keyless

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/netstack/tlsproxy"
)

const (
	// RefusalTime is how long a site sends no questions after its hub has refused one,
	// because each question costs a round trip.
	RefusalTime = 2 * time.Minute
	// maxOffers limits the offers for which the broker's choices are kept. At the limit, all choices are forgotten.
	maxOffers = 16
)

// Config connects a Server to its gateway.
type Config struct {
	// Reserve reserves the memory of one TLS session, and reports false if there is no room.
	Reserve func() (release func(), ok bool)
	// Failed is called for each handshake that fails after the hub's approval, possibly concurrently.
	Failed func(client netip.AddrPort, err error)
}

// A Server holds what a site knows of one adopted broker. It is safe for concurrent use.
type Server struct {
	cfg                     Config
	active                  atomic.Int64
	opened, resumed, failed atomic.Uint64
	// turns has a token for each handshake that is computing its first flight. If all handshakes shared a slow CPU,
	// they would finish together, after their devices' timeouts.
	turns chan struct{}
	// These fields record whether a client, or the server, has ever sent the first data after a handshake.
	hasClientBegun, hasServerBegun atomic.Bool

	mu    sync.Mutex // mu guards the fields below.
	chain *chain     // chain is nil until the hub has sent one.
	// choices has the broker's choice for each offer. Zero values are not stored.
	choices      map[string]choice
	refusedUntil time.Time
}

// A choice is what the broker answers an offer with, apart from its chain.
type choice struct {
	protocol    string
	profile     Profile
	authorities Authorities
}

// A chain is the broker's certificates. It is immutable.
type chain struct {
	id   ChainID
	der  [][]byte
	leaf *x509.Certificate
	// tickets has the keys of the session tickets, so that no session outlasts its certificate.
	tickets *tls.Config
}

// NewServer returns a Server that knows nothing yet.
func NewServer(cfg Config) *Server {
	return &Server{cfg: cfg, turns: make(chan struct{}, runtime.GOMAXPROCS(0)), choices: map[string]choice{}}
}

// Stats returns the counters of the handshakes that the hub has approved.
func (s *Server) Stats() tlsproxy.ServerStats {
	return tlsproxy.ServerStats{
		Active:  s.active.Load(),
		Opened:  s.opened.Load(),
		Resumed: s.resumed.Load(),
		Failed:  s.failed.Load(),
	}
}

// Resumed counts a session that the gateway's previous process has left as active, until done is called.
func (s *Server) Resumed() (done func()) {
	s.active.Add(1)
	return func() { s.active.Add(-1) }
}

// reportWait returns how long the site may delay the report of a handshake's end.
// A server that sends first must wait for that report, so there is a delay only if the clients have always sent first.
func (s *Server) reportWait() time.Duration {
	if s.hasClientBegun.Load() && !s.hasServerBegun.Load() {
		return reportDelay
	}
	return 0
}

// expectation returns what the broker is expected to answer an offer with. The chain may be nil.
func (s *Server) expectation(o *Offer) (*chain, choice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chain, s.choices[keyOf(o)]
}

func keyOf(o *Offer) string { return fmt.Sprintf("%q %v", o.Protocols, o.HasTLS13) }

// correct applies a correction for an offer.
func (s *Server) correct(o *Offer, a *Answer) error {
	if a.Protocol != "" && !slices.Contains(o.Protocols, a.Protocol) {
		return ErrMalformed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if id := IDOf(a.Chain); len(a.Chain) > 0 && (s.chain == nil || s.chain.id != id) {
		leaf, err := x509.ParseCertificate(a.Chain[0])
		if err != nil {
			return err
		}
		s.chain = &chain{id: id, der: a.Chain, leaf: leaf, tickets: new(tls.Config)}
	}
	next := choice{protocol: a.Protocol, profile: a.Profile, authorities: a.Authorities}
	delete(s.choices, keyOf(o))
	if next.protocol == "" && next.profile == (Profile{}) {
		return nil
	}
	if len(s.choices) == maxOffers {
		clear(s.choices)
	}
	s.choices[keyOf(o)] = next
	return nil
}

func (s *Server) noteRefusal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusedUntil = time.Now().Add(RefusalTime)
}

func (s *Server) isRefused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.refusedUntil)
}
