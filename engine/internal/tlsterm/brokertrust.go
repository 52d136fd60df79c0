package tlsterm

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
)

var errOtherCertificate = errors.New("the broker presents another certificate than the hub has")

// verifyBroker accepts a broker that has the hub's key. Around a renewal, one of them has the new certificate
// before the other. It therefore also accepts the keys that the hub has had, and a valid successor.
func (s *StandIn) verifyBroker(state tls.ConnectionState) error {
	if s.knows(state.PeerCertificates[0]) {
		return nil
	}
	s.Poll()
	if s.knows(state.PeerCertificates[0]) || isSuccessor(state.PeerCertificates, &s.current().Certificates[0]) {
		return nil
	}
	return errOtherCertificate
}

func (s *StandIn) knows(leaf *x509.Certificate) bool {
	s.filesMu.Lock()
	defer s.filesMu.Unlock()
	isSame := func(key []byte) bool { return bytes.Equal(key, leaf.RawSubjectPublicKeyInfo) }
	return isSame(s.pair.Leaf.RawSubjectPublicKeyInfo) || slices.ContainsFunc(s.earlier, isSame)
}

// isSuccessor reports whether a chain is valid for all the names of the hub's own certificate, and comes from
// a CA in the hub's own chain or from one that the system trusts.
func isSuccessor(chain []*x509.Certificate, own *tls.Certificate) bool {
	names := slices.Clone(own.Leaf.DNSNames)
	for _, address := range own.Leaf.IPAddresses {
		names = append(names, address.String())
	}
	leaf := chain[0]
	lacks := func(name string) bool {
		return !slices.Contains(leaf.DNSNames, name) && leaf.VerifyHostname(name) != nil
	}
	if slices.ContainsFunc(names, lacks) || len(names) == 0 && !bytes.Equal(leaf.RawSubject, own.Leaf.RawSubject) {
		return false
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	for _, der := range own.Certificate[1:] {
		if issuer, err := x509.ParseCertificate(der); err == nil {
			options.Roots.AddCert(issuer)
		}
	}
	if _, err := leaf.Verify(options); err == nil {
		return true
	}
	options.Roots = nil
	_, err := leaf.Verify(options)
	return err == nil && len(names) > 0 // A public CA vouches only for these names.
}
