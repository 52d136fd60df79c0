package keyless

import (
	"crypto/tls"
	"slices"

	"sheaf/internal/base/tlshello"
)

// A Manner is how a broker answers an [Offer], apart from its chain and its ALPN protocol. A gateway that stands in for
// the broker must not offer a device more, because the device's firmware may never have met it.
type Manner struct {
	// StopsAtTLS12 is set if the broker answers an offer of TLS 1.3 with TLS 1.2.
	StopsAtTLS12 bool
	SendsTickets bool
	// AsksForCertificate is set if the broker asks for a client certificate, and Authorities identifies the CAs that it names.
	AsksForCertificate bool
	Authorities        NameID
}

// narrow returns a ClientHello without the versions that the broker would not choose.
func (m Manner) narrow(hello tls.ClientHelloInfo) tls.ClientHelloInfo {
	if m.StopsAtTLS12 {
		isNewer := func(version uint16) bool { return version > tls.VersionTLS12 }
		hello.SupportedVersions = slices.DeleteFunc(slices.Clone(hello.SupportedVersions), isNewer)
	}
	return hello
}

// CanAnswer reports whether a gateway can answer a ClientHello in this manner.
func (m Manner) CanAnswer(hello *tls.ClientHelloInfo, certificate *tls.Certificate) bool {
	narrowed := m.narrow(*hello)
	return len(narrowed.SupportedVersions) > 0 && tlshello.CanAnswer(narrowed, certificate)
}

// Apply makes a server's settings answer a ClientHello in this manner, and with a cheap curve. A device's certificate
// is optional, and only its key is checked, because the broker decides on both.
func (m Manner) Apply(cfg *tls.Config, hello *tls.ClientHelloInfo, names Authorities) {
	if m.AsksForCertificate {
		cfg.ClientAuth, cfg.ClientCAs = tls.RequestClientCert, names.pool()
	}
	if m.StopsAtTLS12 {
		cfg.MaxVersion = tls.VersionTLS12
	}
	cfg.SessionTicketsDisabled = !m.SendsTickets
	cfg.CurvePreferences = tlshello.CheapCurves(m.narrow(*hello))
}
