package keyless

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"

	"sheaf/engine/credentials/clientcert"
)

// This file has the messages that the gateways exchange if the broker asks for client certificates.

// maxAuthorities limits the total size of the CA names that a gateway repeats to a device, in bytes.
const maxAuthorities = 2 << 10

// Authorities lists the DER names of the CAs that a broker accepts. A device may select its certificate by them.
type Authorities [][]byte

// AuthoritiesOf returns the CA names in a broker's CertificateRequest. If they exceed maxAuthorities,
// it returns an empty list, which permits any CA.
func AuthoritiesOf(request *tls.CertificateRequestInfo) (names Authorities) {
	size := 0
	for _, name := range request.AcceptableCAs {
		names = append(names, slices.Clone(name))
		size = size + 2 + len(name)
	}
	if size > maxAuthorities {
		return nil
	}
	return names
}

// A NameID is the start of the SHA-256 of one or more names. It tells names apart, but proves nothing.
type NameID [4]byte

// ID returns the ID of the names, which is zero if there are none.
func (a Authorities) ID() NameID {
	if len(a) == 0 {
		return NameID{}
	}
	sum := sha256.Sum256(slices.Concat(a...))
	return NameID(sum[:])
}

// pool returns the ClientCAs with which crypto/tls sends these names. It verifies nothing with them.
func (a Authorities) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, name := range a {
		pool.AddCert(&x509.Certificate{Raw: name, RawSubject: name})
	}
	return pool
}

// A Report says which certificate a device has presented to its site. It is zero if the device has presented none.
type Report struct {
	Chain clientcert.ID
	// Issuer lets the hub recognise a certificate from another CA, which it would not copy,
	// without seeing that certificate.
	Issuer NameID
}

// Unreadable is the report for a certificate on which the site's handshake has failed.
// It matches no proof and no issuer, so every hub that accepts reports leaves the device's next connection encrypted.
var Unreadable = Report{Chain: clientcert.ID{1}}

// IsAboutCertificate reports whether a device's handshake has failed because crypto/tls cannot read or check its
// certificate, as is true of a negative serial number. Those errors have no type.
func IsAboutCertificate(err error) bool {
	return strings.Contains(err.Error(), "client certificate") ||
		strings.Contains(err.Error(), "client sent certificate")
}

// ReportOf describes a device's chain, which may be empty.
func ReportOf(chain []*x509.Certificate) Report {
	if len(chain) == 0 {
		return Report{}
	}
	return Report{Chain: clientcert.IDOf(clientcert.DER(chain)), Issuer: IssuerID(chain[0].Issuer)}
}

// AppendReport appends a report. It is never empty, so that a missing one cannot pass for
// a device without a certificate.
func AppendReport(dst []byte, r Report) []byte {
	if r == (Report{}) {
		return append(dst, 0)
	}
	return append(append(dst, r.Chain[:]...), r.Issuer[:]...)
}

// ParseReport parses all of b.
func ParseReport(b []byte) (r Report, err error) {
	if len(b) == 1 && b[0] == 0 {
		return Report{}, nil
	}
	if len(b) != len(r.Chain)+len(r.Issuer) || clientcert.ID(b) == r.Chain {
		return Report{}, ErrMalformed
	}
	return Report{Chain: clientcert.ID(b), Issuer: NameID(b[len(r.Chain):])}, nil
}

// UseTickets makes cfg encrypt its session tickets with the ticket keys of keys. A session is resumed only if it began
// with the same request for a certificate, and if mayResume accepts the chain that it began with. Otherwise the device
// makes a full handshake.
func (p Profile) UseTickets(cfg, keys *tls.Config, mayResume func(clientcert.ID) bool) {
	cfg.WrapSession = func(state tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		if p.AsksForCertificate {
			id := ReportOf(state.PeerCertificates).Chain
			session.Extra = append(session.Extra, id[:])
		}
		return keys.EncryptTicket(state, session)
	}
	cfg.UnwrapSession = func(ticket []byte, state tls.ConnectionState) (*tls.SessionState, error) {
		session, err := keys.DecryptTicket(ticket, state)
		if session == nil {
			return nil, err
		}
		// Package tlsproxy adds an entry of another length.
		i := slices.IndexFunc(session.Extra, func(entry []byte) bool { return len(entry) == len(clientcert.ID{}) })
		wasAsked := i >= 0
		if wasAsked != p.AsksForCertificate || (wasAsked && !mayResume(clientcert.ID(session.Extra[i]))) {
			return nil, nil
		}
		return session, nil
	}
}
