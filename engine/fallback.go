package engine

import (
	"net/netip"

	"sheaf/engine/config"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// Fallback routes reject packets for the peers' subnets while the TUN interface does not exist.
// Without them, those packets would follow the default route unencrypted.

// fallbackMetric returns the metric of a gateway's fallback routes. It loses to ordinary routes, and
// includes 24 bits of the fingerprint so that each gateway recognises its own.
func fallbackMetric(own tunnel.Fingerprint) uint32 {
	return 0x7F<<24 | uint32(own[0])<<16 | uint32(own[1])<<8 | uint32(own[2])
}

// configuredFallback returns the fallback metric, or zero if cfg turns fallback routes off.
func configuredFallback(cfg *TUN, own tunnel.Fingerprint) uint32 {
	if !config.Refuses(cfg) {
		return 0
	}
	return fallbackMetric(own)
}

// dropStaleFallbacks removes the fallback routes of an earlier run that are no longer needed.
func dropStaleFallbacks(tun *netstack.TUN, cfg *TUN, own tunnel.Fingerprint) error {
	if tun == nil {
		return nil
	}
	var keep []netip.Prefix
	if config.Refuses(cfg) {
		keep = tun.Routes()
	}
	_, err := netstack.DropFallbacks(fallbackMetric(own), keep)
	return err
}

// Refuse installs the fallback routes of a gateway that is not running yet, so that nothing leaves
// unencrypted while the host boots. It returns their prefixes. It does nothing unless the
// configuration has a [tun] table whose fallback is "refuse".
func Refuse(cfg *Config) ([]netip.Prefix, error) {
	if cfg.TUN == nil || !config.Refuses(cfg.TUN) {
		return nil, nil
	}
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return nil, err
	}
	var all []netip.Prefix
	peers, _ := InspectPeers(cfg) // A bad file must not leave the other subnets unprotected.
	for i := range peers {
		all = append(all, config.List(peers[i].Allowed)...)
	}
	return all, netstack.PutFallbacks(fallbackMetric(key.Fingerprint()), all)
}

// Down removes the fallback routes that a gateway leaves behind, and returns their prefixes.
// A running gateway installs them again.
func Down(cfg *Config) ([]netip.Prefix, error) {
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return nil, err
	}
	return netstack.DropFallbacks(fallbackMetric(key.Fingerprint()), nil)
}
