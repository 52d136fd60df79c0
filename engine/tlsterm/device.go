package tlsterm

import (
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/tlsterm/keyless"
)

// For each site and server, the hub signs a burst of signatureBurst handshakes, and then signatureRate handshakes a
// second. The sites share no limit, so one site cannot use up another's signatures.
const (
	signatureBurst = 500
	signatureRate  = 5
)

// refusalDelay is how long a refusal may take to reach its site.
const refusalDelay = 15 * time.Second

// A Device is the client of one connection to an adopted server.
type Device struct {
	Address netip.Addr
	// Dialled is the server's address, as the device knows it.
	Dialled netip.Addr
	Site    *Site
	// Proofs has the client certificates that have been proved through the site.
	Proofs *clientcert.SiteProofs
	// Asker is nil if the connection uses packet mode.
	Asker Asker
	// CheckSigning returns why the device's site must get no signature for a certificate, or nil.
	CheckSigning func(*x509.Certificate) error
	// DialServer opens a connection from the hub's own address to the server.
	// It does not affect the device's connection.
	DialServer func(context.Context) (net.Conn, error)
}

// An Asker is a site's stream. Before the stream's first byte, the site may send questions
// about the device's handshake.
type Asker interface {
	// NextQuestion waits for a question. It returns nil once the stream's data has begun, and an error if
	// the stream has ended without data.
	NextQuestion(context.Context) ([]byte, error)
	Answer([]byte)
	// IsAbandoned reports whether the site has reset the stream after it received the last answer,
	// and before it sent any data.
	IsAbandoned() bool
	// HasDelivered reports whether any of the hub's bytes have reached the site.
	HasDelivered() bool
}

// A Site holds what the hub remembers of one site's connections to one server. The zero value is ready for use, and
// is safe for concurrent use.
type Site struct {
	tracker wayTracker

	mu         sync.Mutex    // mu guards the fields below.
	signatures *rate.Limiter // signatures is nil before the first signature.
	crossing   string
	// refusedAt is when the hub last refused to sign for the site, which makes the site stop asking for a while.
	refusedAt time.Time
}

func (s *Site) noteRefusal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusedAt = time.Now()
}

// isAsking reports whether the last refusal has expired at the site, so that the site asks for signatures again.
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

// Crossing says why the site has not terminated the TLS of its latest connection. The result completes a sentence that
// begins "TLS to SERVER". It is "" if the site has terminated the TLS, or has had no connection.
func (s *Site) Crossing() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.crossing
}
