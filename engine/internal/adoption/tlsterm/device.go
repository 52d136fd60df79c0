package tlsterm

import (
	"context"
	"crypto/x509"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/engine/internal/adoption/keyless"
	"sheaf/engine/internal/adoption/proofs"
)

// The hub signs signatureBurst handshakes at once for each site and server, and then signatureRate a second. There is
// no limit that the sites share, so none can use up another's.
const signatureBurst, signatureRate = 500, 5

// refusalDelay is how long a refusal may take to reach its site.
const refusalDelay = 15 * time.Second

// A Device is the client of one connection to an adopted server.
type Device struct {
	Address netip.Addr
	// Dialled is the server's address, as the device knows it.
	Dialled netip.Addr
	Site    *Site
	// Proofs has the client certificates that have been proved through the site.
	Proofs *proofs.Site
	// Asker is nil if the connection uses packet mode.
	Asker Asker
	// CheckSigning returns why the device's site must get no signature for a certificate, or nil.
	CheckSigning func(*x509.Certificate) error
}

// An Asker is a site's stream, which may carry questions about the device's handshake before its first byte.
type Asker interface {
	// CanAsk reports whether the site is new enough for that.
	CanAsk() bool
	// NextQuestion returns nil once the stream's bytes have begun, and an error if it has ended without any.
	NextQuestion(context.Context) ([]byte, error)
	Answer([]byte)
	// IsAbandoned reports whether the site has reset the stream without a byte, although it had the last answer.
	IsAbandoned() bool
	// HasDelivered reports whether any of the hub's bytes have reached the site.
	HasDelivered() bool
}

// A Site holds what the hub remembers of one site's connections to one server. The zero value is ready for use, and
// is safe for concurrent use.
type Site struct {
	roll roll

	mu         sync.Mutex    // mu guards the fields below.
	signatures *rate.Limiter // signatures is nil before the first.
	crossing   string
	// refusedAt is when the hub last told the site to stop asking, because it may not sign.
	refusedAt time.Time
}

func (s *Site) noteRefusal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusedAt = time.Now()
}

// isAsking reports whether the site asks for signatures again after the last refusal.
func (s *Site) isAsking() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.refusedAt) >= keyless.RefusalTime+refusalDelay
}

// takeSignature reports whether the site may have another signature now.
func (s *Site) takeSignature() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.signatures == nil {
		s.signatures = rate.NewLimiter(signatureRate, signatureBurst)
	}
	return s.signatures.Allow()
}

func (s *Site) setCrossing(clause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crossing = clause
}

// Crossing says why the TLS of the site's latest connection has crossed the link, in a clause whose subject is that
// TLS. It returns "" if that has ended at the site, or if there has been none.
func (s *Site) Crossing() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.crossing
}
