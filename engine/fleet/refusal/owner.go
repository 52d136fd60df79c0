package refusal

import (
	"os"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

// A gateway's fallback routes and their record belong to its key, so that several gateways can share a host.

// Metric returns the metric of a gateway's fallback routes. It loses to ordinary routes, and
// includes 24 bits of the fingerprint so that each gateway recognises its own.
func Metric(own tunnel.Fingerprint) uint32 {
	return 0x7F<<24 | uint32(own[0])<<16 | uint32(own[1])<<8 | uint32(own[2])
}

// ConfiguredMetric returns the fallback metric, or zero if cfg turns fallback routes off.
func ConfiguredMetric(cfg *config.TUN, own tunnel.Fingerprint) uint32 {
	if !config.Refuses(cfg) {
		return 0
	}
	return Metric(own)
}

// Path returns the file in which the gateway records its subnets, or "" for none.
func Path(cfg *config.Config, own tunnel.Fingerprint) string {
	if state := config.StatePath(cfg, own); state != "" {
		return state + durable.SubnetsSuffix
	}
	return ""
}

// Owners returns the fingerprint of a key, and then those of the keys that a rotation is replacing.
func Owners(key tunnel.Key) []tunnel.Fingerprint {
	return append([]tunnel.Fingerprint{key.Fingerprint()}, key.Previous()...)
}

// LastPath is like Path, but finds the record of a previous key if the current key has none yet.
func LastPath(cfg *config.Config, key tunnel.Key) string {
	for _, own := range Owners(key) {
		path := Path(cfg, own)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return Path(cfg, key.Fingerprint())
}
