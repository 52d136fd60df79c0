package keyless

import (
	"crypto/tls"
	"slices"

	"sheaf/netstack/tlsproxy"
)

// A Profile is a broker's TLS profile: how the broker answers an [Offer], apart from its chain and its ALPN protocol.
// A gateway that stands in for the broker must not offer a device further features, because the device's firmware
// may never have been tested with them.
type Profile struct {
	// StopsAtTLS12 is set if the broker answers an offer of TLS 1.3 with TLS 1.2.
	StopsAtTLS12 bool
	SendsTickets bool
	// AsksForCertificate is set if the broker asks for a client certificate, and Authorities
	// identifies the CAs that it names.
	AsksForCertificate bool
	Authorities        NameID
}

// narrow returns a ClientHello without the versions that the broker would not choose.
func (p Profile) narrow(hello tls.ClientHelloInfo) tls.ClientHelloInfo {
	if p.StopsAtTLS12 {
		isNewer := func(version uint16) bool { return version > tls.VersionTLS12 }
		hello.SupportedVersions = slices.DeleteFunc(slices.Clone(hello.SupportedVersions), isNewer)
	}
	return hello
}

// CanAnswer reports whether a gateway can answer a ClientHello with this profile.
func (p Profile) CanAnswer(hello *tls.ClientHelloInfo, certificate *tls.Certificate) bool {
	narrowed := p.narrow(*hello)
	return len(narrowed.SupportedVersions) > 0 && tlsproxy.CanAnswer(narrowed, certificate)
}

// Apply makes a server's settings answer a ClientHello with this profile, and with the curve that
// needs the least CPU time. The server does not require a client certificate, and checks only its key,
// because the broker decides whether to accept the device.
func (p Profile) Apply(cfg *tls.Config, hello *tls.ClientHelloInfo, names Authorities) {
	if p.AsksForCertificate {
		cfg.ClientAuth = tls.RequestClientCert
		cfg.ClientCAs = names.pool()
	}
	if p.StopsAtTLS12 {
		cfg.MaxVersion = tls.VersionTLS12
	}
	cfg.SessionTicketsDisabled = !p.SendsTickets
	cfg.CurvePreferences = tlsproxy.CheapCurves(p.narrow(*hello))
}
