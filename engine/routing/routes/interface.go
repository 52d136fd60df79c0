package routes

import (
	"net/netip"

	"sheaf/engine/config"
	"sheaf/engine/fleet/refusal"
	"sheaf/netstack/tun"
	"sheaf/tunnel"
)

// TUNConfig describes the TUN interface of the gateway whose key has the fingerprint own.
func TUNConfig(t *config.TUN, own tunnel.Fingerprint) tun.Config {
	return tun.Config{
		Name: t.Name, Addresses: config.List(t.Address), MTU: t.MTU, Offload: t.Offload == nil || *t.Offload,
		Fallback: refusal.ConfiguredMetric(t, own), Metric: uint32(t.Metric), Standby: t.WithdrawsRoutes(),
	}
}

// OwnAddresses returns the gateway's tunnel addresses with their prefix lengths.
func OwnAddresses(cfg *config.Config) []netip.Prefix {
	if cfg.TUN != nil {
		return config.List(cfg.TUN.Address)
	}
	return config.List(cfg.Address)
}
