package peerdir

import (
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

// OpenFor reads the peer directory of the gateway whose key has the fingerprint own.
func OpenFor(cfg *config.Config, own tunnel.Fingerprint) (*Dir, error) {
	index, err := config.NewPeerIndex(cfg, own)
	if err != nil {
		return nil, err
	}
	record := config.StatePath(cfg, own)
	if record != "" {
		record += durable.PeerFilesSuffix
	}
	return Open(cfg.PeersDir, record, index), nil
}

// Inspect reads the peer directory for a command, whose user may not have the gateway's key.
func Inspect(cfg *config.Config) (*Dir, error) {
	var own tunnel.Fingerprint
	if key, err := tunnel.LoadKey(cfg.Key); err == nil {
		own = key.Fingerprint()
	}
	return OpenFor(config.Normalize(cfg), own)
}

// InspectPeers returns the peers that a gateway would start with: those of the [[peer]] tables,
// followed by those of the peer directory. It also returns why any file would be left out.
func InspectPeers(cfg *config.Config) ([]config.Peer, []error) {
	if cfg.PeersDir == "" {
		return cfg.Peers, nil
	}
	dir, err := Inspect(cfg)
	if err != nil {
		return cfg.Peers, []error{err}
	}
	return slices.Concat(cfg.Peers, dir.Peers()), dir.Faults()
}
