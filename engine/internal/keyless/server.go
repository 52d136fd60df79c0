package keyless

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/netstack"
)

const (
	// refusalTime is how long a site asks nothing after its hub has refused. A question costs a round trip.
	refusalTime = 2 * time.Minute
	// maxOffers bounds the lists of ALPN names for which the broker's choice is kept. At the bound, all are forgotten.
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

	mu    sync.Mutex // mu guards the fields below.
	chain *chain     // chain is nil until the hub has sent one.
	// protocols has the broker's choice for each list of ALPN names, unless that is none.
	protocols    map[string]string
	refusedUntil time.Time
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
func NewServer(cfg Config) *Server { return &Server{cfg: cfg, protocols: map[string]string{}} }

// Stats returns the counters of the handshakes that the hub has approved.
func (s *Server) Stats() netstack.TLSFrontStats {
	return netstack.TLSFrontStats{Active: s.active.Load(), Opened: s.opened.Load(), Resumed: s.resumed.Load(), Failed: s.failed.Load()}
}

// expectation returns what the broker is expected to answer an offer with. The chain may be nil.
func (s *Server) expectation(o *Offer) (_ *chain, protocol string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chain, s.protocols[keyOf(o)]
}

func keyOf(o *Offer) string { return fmt.Sprintf("%q", o.Protocols) }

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
	delete(s.protocols, keyOf(o))
	if a.Protocol == "" {
		return nil
	}
	if len(s.protocols) == maxOffers {
		clear(s.protocols)
	}
	s.protocols[keyOf(o)] = a.Protocol
	return nil
}

func (s *Server) noteRefusal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusedUntil = time.Now().Add(refusalTime)
}

func (s *Server) isRefused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.refusedUntil)
}
