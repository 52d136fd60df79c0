// Package identity holds what gateways authenticate with: an Ed25519 key, its fingerprint,
// and a TLS 1.3 configuration that pins the peer's key. There is no certificate authority.
package identity

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// Package tunnel exports and documents these errors.
var (
	ErrLoadKey     = errors.New("tunnel: load key")
	ErrKey         = errors.New("tunnel: not an Ed25519 private key")
	ErrOwner       = errors.New("tunnel: key file of another user")
	ErrPermissions = errors.New("tunnel: key file readable by others")
	ErrFingerprint = errors.New("tunnel: not a fingerprint")
	ErrUnknownPeer = errors.New("tunnel: unknown peer")
	ErrProtocol    = errors.New("tunnel: not a sheaf gateway of this version")
)

// ALPN is the application protocol that handshakes negotiate (RFC 7301).
const ALPN = "sheaf/1"

// An Identity is a key that is ready for handshakes. It is immutable.
type Identity struct {
	Key         Key
	Fingerprint Fingerprint
	// Previous holds the keys that a listener still presents to the peers that ask for them.
	Previous    []*Identity
	certificate tls.Certificate
}

// New wraps a key in a self-signed certificate. Peers look only at the public key, so the
// certificate has no name. It is valid at any time, because a gateway's clock may be wrong.
func New(k Key) (*Identity, error) {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280 section 4.1.2.5
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.private.Public(), k.private)
	if err != nil {
		return nil, fmt.Errorf("tunnel: certificate: %w", err)
	}
	id := &Identity{
		Key:         k,
		Fingerprint: k.Fingerprint(),
		certificate: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k.private},
	}
	for _, key := range k.previous {
		previous, err := New(key)
		if err != nil {
			return nil, err
		}
		id.Previous = append(id.Previous, previous)
	}
	return id, nil
}

// Has reports whether a fingerprint is that of the key or of a previous one.
func (id *Identity) Has(f Fingerprint) bool {
	return f == id.Fingerprint || slices.ContainsFunc(id.Previous, func(p *Identity) bool { return f == p.Fingerprint })
}

// Secret returns a secret for one purpose that depends only on the key, and so survives
// a restart.
func (id *Identity) Secret(purpose string) [32]byte { return id.Key.derive(purpose) }

// TLSConfig returns the configuration for either end of a handshake. The handshake fails
// unless verify, which takes the place of a certificate authority, accepts it.
//
// Sessions are not resumed. The certificates are so small that issuing and presenting a
// ticket costs as much as it saves, which TestResumptionSavesNothing checks. Every
// connection therefore proves both keys, and a revoked key has no way back in.
func (id *Identity) TLSConfig(verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		Certificates:           []tls.Certificate{id.certificate},
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{ALPN},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true,
		VerifyConnection:       verify,
		KeyLogWriter:           keyLog(),
		SessionTicketsDisabled: true,
	}
}

// PeerFingerprint returns the fingerprint of the key that the other end presented.
// It fails unless the handshake negotiated [ALPN], so no other protocol can lead to a lane.
func PeerFingerprint(cs tls.ConnectionState) (Fingerprint, error) { return FingerprintFor(ALPN, cs) }

// FingerprintFor is like [PeerFingerprint] for any application protocol.
func FingerprintFor(protocol string, cs tls.ConnectionState) (Fingerprint, error) {
	if cs.NegotiatedProtocol != protocol {
		return Fingerprint{}, fmt.Errorf("%w: application protocol %q", ErrProtocol, cs.NegotiatedProtocol)
	}
	if len(cs.PeerCertificates) == 0 {
		return Fingerprint{}, fmt.Errorf("%w: no certificate", ErrProtocol)
	}
	public, ok := cs.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	if !ok {
		return Fingerprint{}, fmt.Errorf("%w: the certificate's key is not Ed25519", ErrProtocol)
	}
	return fingerprintOf(public), nil
}
