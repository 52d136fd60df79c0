package report

import (
	"slices"

	"sheaf/engine/health"
	"sheaf/engine/routing/peers"
)

// tlsServer describes the server with the most data that stays encrypted.
func tlsServer(p *peers.Peer) health.TLSServer {
	t := health.TLSServer{Ciphertext: p.Ciphertext()}
	if t.Server.IsValid() {
		t.Adopted, t.HasKeys = p.Adopted.Entry(t.Server)
		t.IsRouted = p.IsBehindPeer(t.Server.Addr())
		t.IsPassthrough = slices.Contains(p.Expected().Passthrough, t.Server.Addr()) &&
			!p.Attempts.IsBroker(t.Server.Port())
	}
	return t
}

// crossingTLS says why the TLS of the peer's devices crosses the link, or returns "".
func crossingTLS(p *peers.Peer) string {
	if reason := p.Adopted.CrossingTLS(); reason != "" {
		return reason
	}
	if c := p.Ciphertext(); c.Unbroken > 0 && p.Adopted.Has(c.Server) && !p.Adopted.Decrypts(c.Server) {
		name, _ := p.Adopted.Entry(c.Server)
		return "TLS to " + name + " stays encrypted, because the hub has no certificate for it"
	}
	return ""
}
