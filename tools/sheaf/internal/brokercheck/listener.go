package brokercheck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"sheaf/netstack/tlsproxy"
)

// A Listener describes how a server has answered a ClientHello.
type Listener struct {
	// Chain is empty unless the server has presented certificates. They have not been verified.
	Chain []*x509.Certificate
	// Request says whether it wants a certificate from its clients.
	Request Request
	// Authorities has the subjects of the CAs that it has listed in that request, in DER.
	Authorities [][]byte
	// Err is why the handshake has failed, unless that was for lack of a client certificate.
	Err error
}

// A Request says whether a listener wants client certificates.
type Request int

// These are the kinds of requests.
const (
	NoRequest Request = iota
	Optional          // It asks for a certificate, but keeps a client that has none.
	Required          // It refuses a client that has none.
)

// ServerName returns the name for which devices ask a host. If they dial an address, its certificate may tell.
func ServerName(host string, leaf *x509.Certificate) string {
	if _, err := netip.ParseAddr(host); err != nil {
		return host
	}
	for _, name := range leaf.DNSNames {
		if !strings.HasPrefix(name, "*") {
			return name
		}
	}
	return host
}

// Inspect starts TLS on c, with a server name that may be empty. It presents no certificate and sends no data.
// Unless TLS is expected, it waits only briefly, because many servers without TLS stay silent.
func Inspect(ctx context.Context, c net.Conn, serverName string, expectsTLS bool) (l Listener) {
	secured := tls.Client(&tlsproxy.NATSConn{Conn: c}, &tls.Config{
		ServerName: serverName, InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			l.Chain = state.PeerCertificates
			return nil
		},
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			l.Request = Optional
			l.Authorities = request.AcceptableCAs
			return new(tls.Certificate), nil
		},
	})
	defer secured.Close()
	if expectsTLS {
		c.SetDeadline(time.Now().Add(timeout))
		l.Err = secured.HandshakeContext(ctx)
	} else {
		stop := limitReply(c, time.After)
		l.Err = secured.HandshakeContext(ctx)
		stop()
	}
	if l.Request == NoRequest || ctx.Err() != nil || errors.Is(l.Err, os.ErrDeadlineExceeded) {
		return l
	}
	if l.Err != nil || awaitRefusal(secured) != nil {
		l.Request = Required
		l.Err = nil
	}
	return l
}

// Lists reports whether the listener has named a CA, or one of its issuers, among those that it accepts.
// A listener that names none may accept any. The CA's chain may have its issuers in any order.
func (l Listener) Lists(ca *tls.Certificate) bool {
	var bundle []*x509.Certificate
	for _, der := range ca.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			bundle = append(bundle, c)
		}
	}
	names := map[string]bool{string(ca.Leaf.RawSubject): true}
	for range bundle { // Each round finds the next issuer.
		for _, c := range bundle {
			if names[string(c.RawSubject)] {
				names[string(c.RawIssuer)] = true
			}
		}
	}
	return len(l.Authorities) == 0 ||
		slices.ContainsFunc(l.Authorities, func(name []byte) bool { return names[string(name)] })
}

// SpeaksTLS reports whether the server has answered with certificates or with an alert.
func (l Listener) SpeaksTLS() bool { return len(l.Chain) > 0 || isAlert(l.Err) }

// HasNoCommonSuite reports whether the server has refused all that the hub can do with a certificate, as a listener for
// pre-shared keys does. Other alerts may only mean that it wants another server name (RFC 8446 section 6.2).
func (l Listener) HasNoCommonSuite() bool {
	const (
		handshakeFailure     = 40
		protocolVersion      = 70
		insufficientSecurity = 71
		unknownPSKIdentity   = 115
	)
	op, ok := errors.AsType[*net.OpError](l.Err)
	if !ok || !isAlert(l.Err) || len(l.Chain) > 0 {
		return false
	}
	// crypto/tls exports the type of an alert only for QUIC, but both have the same text.
	isSent := func(a tls.AlertError) bool { return op.Err.Error() == a.Error() }
	return slices.ContainsFunc(
		[]tls.AlertError{handshakeFailure, protocolVersion, insufficientSecurity, unknownPSKIdentity},
		isSent,
	)
}

// CheckStandIn returns why a hub with the given certificate could not take the listener's place for its clients.
// The hub needs no intermediate certificates, because it presents the chain that the listener has sent.
func (l Listener) CheckStandIn(own *x509.Certificate) error {
	switch {
	case !l.SpeaksTLS():
		return fmt.Errorf("it does not answer with TLS (%v)", l.Err)
	case l.HasNoCommonSuite():
		return fmt.Errorf("it shows no certificate (%v), as with pre-shared keys (PSK); "+
			"the hub needs one, and TLS 1.2 with ECDHE or TLS 1.3. "+
			"Adopt it without --certificate and --key, and add a key log to save more (docs/tls.md)", l.Err)
	case l.Err != nil:
		return fmt.Errorf("the TLS handshake with it fails (%v); the hub needs TLS 1.2 with ECDHE, or TLS 1.3", l.Err)
	case !l.Chain[0].Equal(own):
		return fmt.Errorf(
			"it presents %s, but the file holds %s; name the broker's own files, and reload the broker if they have been renewed",
			describe(l.Chain[0]), describe(own))
	}
	return nil
}

func describe(c *x509.Certificate) string {
	name := c.Subject.CommonName
	if len(c.DNSNames) > 0 {
		name = c.DNSNames[0]
	}
	return fmt.Sprintf("a certificate for %q (serial %X, valid until %s)",
		name, c.SerialNumber, c.NotAfter.UTC().Format(time.DateOnly))
}
