package peers

import (
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/health"
	"sheaf/engine/lane/advice"
	"sheaf/tunnel"
)

func (p *Peer) ciphertext() advice.Ciphertext {
	return p.Lanes[tunnel.ClassMessages].Advisor.Ciphertext()
}

// tlsServer describes the server with the most data that stays encrypted.
func (p *Peer) tlsServer() health.TLSServer {
	t := health.TLSServer{Ciphertext: p.ciphertext()}
	if t.Server.IsValid() {
		t.Adopted, t.HasKeys = p.Adopted.Entry(t.Server)
		t.IsRouted = p.isBehindPeer(t.Server.Addr())
		t.IsPassthrough = slices.Contains(p.expectations().passthrough, t.Server.Addr()) &&
			!p.Attempts.IsBroker(t.Server.Port())
	}
	return t
}

// crossingTLS says why the TLS of the peer's devices crosses the link, or returns "".
func (p *Peer) crossingTLS() string {
	if reason := p.Adopted.CrossingTLS(); reason != "" {
		return reason
	}
	if c := p.ciphertext(); c.Unbroken > 0 && p.Adopted.Has(c.Server) && !p.Adopted.Decrypts(c.Server) {
		name, _ := p.Adopted.Entry(c.Server)
		return "TLS to " + name + " stays encrypted, because the hub has no certificate for it"
	}
	return ""
}

// namedAddresses returns the addresses at which a hub or a site stands for a broker with TLS,
// and those with passthrough.
func namedAddresses(cfg *config.Config) (named, passthrough []netip.Addr) {
	add := func(servers []netip.AddrPort, hasPassthrough bool) {
		for _, server := range servers {
			named = append(named, server.Addr())
			if hasPassthrough {
				passthrough = append(passthrough, server.Addr())
			}
		}
	}
	for i := range cfg.Upstreams {
		if u := &cfg.Upstreams[i]; !u.Plaintext {
			add(u.Addresses(), u.Passthrough)
		}
	}
	for i := range cfg.TLS {
		if t := &cfg.TLS[i]; cfg.SiteTLSBackend(t).IsValid() {
			servers, _ := config.TLSServers(t) // This was validated earlier.
			add(servers, t.Passthrough)
		}
	}
	return named, passthrough
}
