package engine

import (
	"io"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/config"
	"sheaf/engine/keylog"
	"sheaf/internal/base/durable"
	"sheaf/netstack"
)

// minStackMTU is the minimum for IPv6 (RFC 8200 section 5). Segments respect a client's smaller MSS.
const minStackMTU = 1280

// newRelay creates the relay that connects the sites' devices to their adopted servers. Every gateway has one, because
// a reload can give any peer such a server. It opens nothing until then.
func newRelay(e *env, keys *keylog.Keys) *adoptrelay.Hub {
	var file, proofs string
	if bills := config.BillsPath(e.cfg); bills != "" { // Like the bills, the addresses outlast a change of key.
		stem := strings.TrimSuffix(bills, ".bills")
		file = stem + durable.AdoptedSuffix
		proofs = stem + durable.ProofsSuffix
	}

	var keyLog io.Writer
	if e.cfg.Listen != "" && netstack.HasStack {
		keyLog = keys.Writer()
	}

	return adoptrelay.New(adoptrelay.Config{
		Start: e.cfg, File: file, Proofs: proofs, Network: adoptrelay.NetworkOf(e.network.tunnel), KeyLog: keyLog,
		Stack: relayStackConfig(e),
		SiteOf: func(client netip.Addr) *adoptrelay.Site {
			if p := e.router.SoleSource(client); p != nil {
				return &p.Adopted
			}
			return nil
		},
		Owner: e.router.ShareOf, IsOwn: e.router.IsOwn, Log: e.log,
	})
}

// relayStackConfig describes a stack whose connections to adopted servers cross the tunnel.
func relayStackConfig(e *env) netstack.StackConfig {
	return netstack.StackConfig{
		MTU:    max(config.MTU(e.cfg), minStackMTU),
		Memory: e.cfg.Memory.Connections,
		Pool:   e.memory.Connections(),
	}
}

// adoptedAtHub returns the servers that this gateway's hub has adopted for it, and those of
// them whose TLS that hub decrypts.
func adoptedAtHub(cfg *Config) (all, decrypted []netip.AddrPort) {
	for _, a := range cfg.Adopted {
		all = append(all, a.Server)
		if a.TLS {
			decrypted = append(decrypted, a.Server)
		}
	}
	return all, decrypted
}

func portsOf(servers ...[]netip.AddrPort) (ports []uint16) {
	for _, server := range slices.Concat(servers...) {
		ports = append(ports, server.Port())
	}
	return ports
}
