package brokercheck

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// Terms holds the flags or keys with which the reader of an explanation changes the settings.
type Terms struct {
	Address, ServerName, CA, ALPN string
	// UseTLS and UseCertificate are whole instructions.
	UseTLS, UseCertificate string
}

// Explain returns what went wrong at an address, and what to do. Both are empty for [Accepted].
func (r Result) Explain(address string, t Terms) (problem, fix string) {
	switch r.Outcome {
	case Unreachable:
		problem = fmt.Sprintf("cannot connect to %s: %v", address, r.Err)
		if errors.As(r.Err, new(*net.DNSError)) {
			return problem, "check the name in " + t.Address + ", and this host's DNS"
		}
		return problem, "check the port in " + t.Address + ", that the broker is running, and the firewall"
	case ExpectsTLS:
		return address + " expects TLS", t.UseTLS
	case HandshakeFailed:
		return fmt.Sprintf("%s: the TLS handshake failed: %v", address, r.Err), handshakeFix(r.Err, t)
	case CertificateRefused:
		return fmt.Sprintf("%s rejects the gateway: %v", address, r.Err), t.UseCertificate
	}
	return "", ""
}

func handshakeFix(err error, t Terms) string {
	mismatch, wrongName := errors.AsType[x509.HostnameError](err)
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case wrongName && len(mismatch.Certificate.DNSNames)+len(mismatch.Certificate.IPAddresses) == 0:
		return altNameFix(mismatch.Host)
	case wrongName:
		return "set " + t.ServerName + " to a name in the broker's certificate"
	case isInvalid && invalid.Reason == x509.Expired:
		return "check this host's clock, or renew the broker's certificate"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "set " + t.CA + " to a file with the broker's CA"
	case isAlert(err):
		return "check that the broker serves the name in " + t.Address +
			", and whether it needs a protocol name in " + t.ALPN
	}
	return "check that the port in " + t.Address + " is a TLS port, and whether it needs a protocol name in " + t.ALPN
}

// altNameFix is for a certificate without a subject alternative name. No setting helps then,
// because the common name is never compared (RFC 9525 section 2).
func altNameFix(host string) string {
	kind := "DNS"
	if net.ParseIP(host) != nil {
		kind = "IP"
	}
	return fmt.Sprintf(`the broker's certificate has no subject alternative name; write "subjectAltName = %s:%s" to san.cnf, `+
		`and issue it again with "-extfile san.cnf" added to "openssl x509 -req"`, kind, host)
}
