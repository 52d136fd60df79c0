package tlsterm

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
	"time"

	"sheaf/engine/tlsterm/keyless"
)

const (
	// The pause between two rechecks starts at obstacleTime, and doubles maxDoublings times.
	maxDoublings = 6
	// recheckTimeout limits a recheck. It is shorter than the first pause, so a server has at most one at a time.
	recheckTimeout = 20 * time.Second
)

// A recheck is a handshake of the hub without a device. It shows whether the broker still presents a certificate whose
// key the hub lacks. While all devices stay connected, nothing else shows that the broker has been reloaded.
type recheck struct {
	offer keyless.Offer
	// unknown is the certificate with which the broker has answered the offer.
	unknown *x509.Certificate
	dial    func(context.Context) (net.Conn, error)
}

// Recheck repeats the hub's handshake with the broker, if an unknown key keeps an open connection encrypted and
// the pause has passed. The handshake runs in the group, and ends with ctx.
func (s *StandIn) Recheck(ctx context.Context, group *sync.WaitGroup) {
	r := s.detours.findRecheck(func(r *recheck) bool {
		return s.findKey(r.unknown) == nil && s.profiles.takeRecheck(r)
	})
	if r == nil {
		return
	}
	group.Go(func() {
		if leaf := r.fetchLeaf(ctx); leaf != nil && s.findKey(leaf) != nil {
			s.profiles.noteReplaced(r.unknown)
		}
	})
}

// fetchLeaf returns the certificate that the broker presents now, or nil if the handshake does not get that far.
func (r *recheck) fetchLeaf(ctx context.Context) (leaf *x509.Certificate) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	conn, err := r.dial(ctx)
	if err != nil {
		return nil
	}
	cfg := configFor(&r.offer)
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		leaf = state.PeerCertificates[0]
		return nil // An alert would appear as an error in the broker's log.
	}
	secured := tls.Client(&greetedConn{Conn: conn, reader: bufio.NewReader(conn)}, cfg)
	defer secured.Close()
	_ = secured.HandshakeContext(ctx) // A broker that requires a client certificate has presented its own by then.
	return leaf
}

// A greetedConn skips the INFO line that a NATS server sends before its TLS handshake.
type greetedConn struct {
	net.Conn
	reader   *bufio.Reader
	hasBegun bool
}

func (c *greetedConn) Read(b []byte) (int, error) {
	if !c.hasBegun {
		c.hasBegun = true
		if err := c.skipGreeting(); err != nil {
			return 0, err
		}
	}
	return c.reader.Read(b)
}

func (c *greetedConn) skipGreeting() error {
	const info = "INFO"
	if first, err := c.reader.Peek(len(info)); string(first) != info {
		return err
	}
	for {
		if _, err := c.reader.ReadSlice('\n'); err != bufio.ErrBufferFull {
			return err
		}
	}
}
