package tlsterm

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"

	"sheaf/engine/credentials/clientcert"
)

// An unknownKeyError wraps errOtherCertificate, and holds the certificate for which the hub has no key.
type unknownKeyError struct{ leaf *x509.Certificate }

func (unknownKeyError) Error() string { return errOtherCertificate.Error() }
func (unknownKeyError) Unwrap() error { return errOtherCertificate }

// keyFor returns the hub's key for the certificate that a broker presents.
//
// During a renewal, either the hub or the broker gets the new key first. The hub therefore reads its files again
// when it sees an unknown key, and also tries its earlier keys.
func (s *StandIn) keyFor(state *tls.ConnectionState) (crypto.PrivateKey, error) {
	leaf := state.PeerCertificates[0]
	key := s.findKey(leaf)
	if key == nil {
		s.Poll()
		key = s.findKey(leaf)
	}
	if key == nil {
		return nil, unknownKeyError{leaf}
	}
	return key, nil
}

// isCured reports whether the hub now has the key that it lacked when an error kept a connection encrypted, or the
// broker has replaced that key with one that the hub has.
func (s *StandIn) isCured(why error) bool {
	if errors.Is(why, errAsksForCertificate) {
		return s.ca.current() != nil
	}
	unknown, ok := errors.AsType[unknownKeyError](why)
	return ok && (s.findKey(unknown.leaf) != nil || s.profiles.isReplaced(unknown.leaf))
}

func (s *StandIn) findKey(leaf *x509.Certificate) crypto.PrivateKey {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	for _, pair := range s.pairs {
		if bytes.Equal(pair.Leaf.RawSubjectPublicKeyInfo, leaf.RawSubjectPublicKeyInfo) {
			return pair.PrivateKey
		}
	}
	return nil
}

// imitate returns settings that present the chain which the broker has presented in a completed handshake, and makes
// them the current settings. A device that pins a certificate thereby gets the same one as without the tunnel.
func (s *StandIn) imitate(state *tls.ConnectionState) (*tls.Config, error) {
	key, err := s.keyFor(state)
	if err != nil {
		return nil, err
	}
	certificate := tls.Certificate{
		Certificate: clientcert.DER(state.PeerCertificates),
		Leaf:        state.PeerCertificates[0],
		PrivateKey:  key,
	}
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	if !slices.EqualFunc(s.config.Certificates[0].Certificate, certificate.Certificate, bytes.Equal) {
		s.present(certificate)
	}
	return s.config, nil
}
