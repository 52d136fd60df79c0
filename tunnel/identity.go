package tunnel

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// alpn is what the handshakes agree on (RFC 7301).
const alpn = "sheaf/1"

// certificate makes the self-signed certificate that carries the public key
// into the handshake. Nothing in it but the key is ever looked at: it is small,
// has no name, and is valid at any time, since gateways' clocks may be wrong.
func certificate(k Key) (tls.Certificate, error) {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280 section 4.1.2.5: no end
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.private.Public(), k.private)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("tunnel: certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k.private}, nil
}

// tlsConfig is what both ends of both carriers have in common. Verification by
// certificate authority is off because verify, which every handshake must pass,
// pins the key itself.
func tlsConfig(cert tls.Certificate, verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		Certificates:           []tls.Certificate{cert},
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{alpn},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true,
		VerifyConnection:       verify,
		KeyLogWriter:           keyLog(),
		SessionTicketsDisabled: true, // every connection proves both keys; saves a packet too
	}
}

// fingerprintIn returns the fingerprint of the key that the other end of a
// handshake has proven to own.
func fingerprintIn(cs tls.ConnectionState) (Fingerprint, error) {
	if cs.NegotiatedProtocol != alpn {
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

// dialTLS is the configuration for calling the peer, and the keys of the connection
// once its handshake is done.
func (p *Peer) dialTLS() (*tls.Config, *keys) {
	r := p.t.roster.Load()
	k := &keys{own: r.own}
	conf := tlsConfig(r.cert, func(cs tls.ConnectionState) (err error) {
		if k.peer, err = fingerprintIn(cs); err != nil {
			return err
		}
		return p.checkKey(k.peer)
	})
	conf.NextProtos = append(conf.NextProtos, newToken(r.own))
	return conf, k
}

// checkKey returns an error that matches ErrWrongKey unless the gateway that has
// answered a call is the peer.
func (p *Peer) checkKey(got Fingerprint) error {
	var want []string
	for _, f := range p.cfg.Load().Fingerprints {
		if f == got {
			return nil
		}
		want = append(want, f.String())
	}
	return fmt.Errorf("%w: the gateway there has the fingerprint %v, expected %s", ErrWrongKey, got, strings.Join(want, " or "))
}
