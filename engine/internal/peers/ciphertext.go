package peers

import (
	"sheaf/engine/internal/advice"
	"sheaf/engine/internal/verdict"
	"sheaf/tunnel"
)

func (p *Peer) ciphertext() advice.Ciphertext {
	return p.Lanes[tunnel.ClassMessages].Advisor.Ciphertext()
}

// tlsServer describes the server with the most data that stays encrypted.
func (p *Peer) tlsServer() verdict.TLSServer {
	t := verdict.TLSServer{Ciphertext: p.ciphertext(), CanAdopt: p.Settings.CanAdopt()}
	if t.Server.IsValid() {
		t.Adopted, t.HasKeys = p.Adopted.Entry(t.Server)
		t.IsRouted = p.isBehindPeer(t.Server.Addr())
	}
	return t
}
