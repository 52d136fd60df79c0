package tlsterm

import (
	"crypto/tls"
	"errors"
	"net/netip"
	"slices"
)

var errRejected = errors.New("the hub or the broker closed the connection without a reply")

func (s *server) countRejection(client netip.AddrPort) { s.countFailure(client, errRejected) }

// siteConfig adapts the settings of a TLS server at a site, which stands in for a broker whose requirements it does not
// know. With anyIssuer, the server asks for a certificate, and checks only that the client has the matching key. If the
// table sets no alpn, the server accepts the client's first protocol other than HTTP/2.
func siteConfig(base *tls.Config, anyIssuer bool) *tls.Config {
	// A table with passthrough compares a ClientHello with these settings before it answers.
	outer := &tls.Config{Certificates: base.Certificates, MinVersion: base.MinVersion, CipherSuites: base.CipherSuites}
	outer.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		cfg := base.Clone()
		if anyIssuer {
			cfg.ClientAuth = tls.RequestClientCert
		}
		// Selecting HTTP/2 would change what a WebSocket client sends, and the backend may not speak it.
		i := slices.IndexFunc(hello.SupportedProtos, func(name string) bool { return name != "h2" })
		if len(cfg.NextProtos) == 0 && i >= 0 {
			cfg.NextProtos = hello.SupportedProtos[i : i+1]
		}
		return cfg, nil
	}
	return outer
}
