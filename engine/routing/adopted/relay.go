package adopted

import (
	"io"
	"log/slog"
	"net/netip"
	"strings"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/config"
	"sheaf/engine/keylog"
	"sheaf/engine/routing/routes"
	"sheaf/internal/base/connmem"
	"sheaf/internal/base/durable"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// minStackMTU is the minimum for IPv6 (RFC 8200 section 5). Segments respect a client's smaller MSS.
const minStackMTU = 1280

// A RelayConfig has the parts of the gateway that its relay needs.
type RelayConfig struct {
	// Start is the configuration at start-up.
	Start  *config.Config
	Router *routes.Router
	// Network is nil for the host's network.
	Network tunnel.Network
	Keys    *keylog.Keys
	Pool    *connmem.Pool
	Log     *slog.Logger
}

// NewRelay creates the relay that connects the sites' devices to their adopted servers. Every gateway has one, because
// a reload can give any peer such a server. It opens nothing until then.
func NewRelay(cfg RelayConfig) *adoptrelay.Hub {
	var file, proofs string
	if bills := config.BillsPath(cfg.Start); bills != "" { // Like the bills, the addresses outlast a change of key.
		stem := strings.TrimSuffix(bills, ".bills")
		file = stem + durable.AdoptedSuffix
		proofs = stem + durable.ProofsSuffix
	}

	var keyLog io.Writer
	if cfg.Start.Listen != "" && netstack.HasStack {
		keyLog = cfg.Keys.Writer()
	}

	return adoptrelay.New(adoptrelay.Config{
		Start: cfg.Start, File: file, Proofs: proofs, Network: adoptrelay.NetworkOf(cfg.Network), KeyLog: keyLog,
		Stack: stackConfig(cfg.Start, cfg.Pool),
		SiteOf: func(client netip.Addr) *adoptrelay.Site {
			if p := cfg.Router.SoleSource(client); p != nil {
				return &p.Adopted
			}
			return nil
		},
		Owner: cfg.Router.ShareOf, IsOwn: cfg.Router.IsOwn, Log: cfg.Log,
	})
}

// stackConfig describes a stack whose connections to adopted servers cross the tunnel.
func stackConfig(cfg *config.Config, pool *connmem.Pool) netstack.StackConfig {
	return netstack.StackConfig{
		MTU:    max(config.MTU(cfg), minStackMTU),
		Memory: cfg.Memory.Connections,
		Pool:   pool,
	}
}
