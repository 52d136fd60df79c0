package tlsterm

import (
	"crypto/tls"
	"net/netip"

	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/engine/status"
	"sheaf/netstack/tlsproxy"
)

// server is one [[tls]] table with a certificate.
type server struct {
	addrs       []netip.AddrPort
	backend     string
	remote      netip.AddrPort // remote is the backend's address if the backend is in a peer's subnets.
	passthrough bool
	credentials *credentials.Credentials
	front       *tlsproxy.Server
	*handshakes
}

func openServer(t *config.TLS, remote netip.AddrPort, g Gateway) (s *server, err error) {
	s = &server{backend: t.To, remote: remote, passthrough: t.Passthrough}
	if s.addrs, err = config.TLSServers(t); err != nil {
		return nil, err
	}
	cfg := config.TLSCredentials(t)
	cfg.Changed = s.logReload
	if !s.atSite() { // At a site, no TLS record enters the tunnel, and no client belongs to a peer.
		cfg.KeyLog = g.KeyLog()
		cfg.Owner = g.Owner
	}
	if s.credentials, err = credentials.Open(cfg); err != nil {
		return nil, err
	}
	current := s.credentials.Config
	if s.atSite() {
		anyIssuer := cfg.Optional && cfg.ClientCA == ""
		current = func() *tls.Config { return siteConfig(s.credentials.Config(), anyIssuer) }
	}
	front := tlsproxy.ServerConfig{Config: current, Proxy: t.Proxy}
	if t.Passthrough {
		front.Terminates = s.terminates
	}
	s.handshakes = newHandshakes(s.addrs[0].String(), g.Log)
	s.front = s.newFront(front)
	return s, nil
}

// atSite reports whether the clients are at this end of the tunnel.
func (s *server) atSite() bool { return s.remote.IsValid() }

func (s *server) logReload(err error) {
	if err != nil {
		s.log.Error("cannot reload the TLS certificate files; the previous ones remain in use",
			"server", s.addrs[0], "err", err)
		return
	}
	s.log.Info("reloaded the TLS certificate files", "server", s.addrs[0], "certificate_until", s.credentials.Until())
}

func (s *server) status() status.TLSServer {
	return s.report(status.TLSServer{
		Servers: addressStrings(s.addrs),
		To:      s.backend,
		Until:   s.credentials.Until(),
		Fault:   s.credentials.Fault(),
	})
}
