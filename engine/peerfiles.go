package engine

import (
	"slices"

	"sheaf/engine/internal/config"
	"sheaf/engine/internal/peerdir"
	"sheaf/tunnel"
)

// ErrNoPeersDir reports that a peer file is needed, but the configuration does not set peers_dir.
var ErrNoPeersDir = peerdir.ErrNone

// CheckPeerName returns an error unless name is valid for a peer that is stored as a file.
func CheckPeerName(name string) error { return config.CheckPeerName(name) }

// AddPeer writes a peer's file to the peer directory and applies it. Adding an identical peer again
// does nothing. If the file exists with other settings, the error matches [io/fs.ErrExist]. After
// any error, the directory and the peers are as they were.
func (g *Gateway) AddPeer(p Peer) error { return g.roster.add(&p) }

// InspectPeers returns the peers that a gateway would start with: those of the [[peer]] tables,
// followed by those of the peer directory. It also returns why any file would be left out.
func InspectPeers(cfg *Config) ([]Peer, []error) {
	if cfg.PeersDir == "" {
		return cfg.Peers, nil
	}
	dir, err := inspectPeerDir(cfg)
	if err != nil {
		return cfg.Peers, []error{err}
	}
	return slices.Concat(cfg.Peers, dir.Peers()), dir.Faults()
}

// inspectPeerDir reads the peer directory for a command, whose user may not have the gateway's key.
func inspectPeerDir(cfg *Config) (*peerdir.Dir, error) {
	var own tunnel.Fingerprint
	if key, err := tunnel.LoadKey(cfg.Key); err == nil {
		own = key.Fingerprint()
	}
	return openPeerDir(cfg, own)
}

func openPeerDir(cfg *Config, own tunnel.Fingerprint) (*peerdir.Dir, error) {
	index, err := config.NewPeerIndex(cfg, own)
	if err != nil {
		return nil, err
	}
	record := config.StatePath(cfg, own)
	if record != "" {
		record += ".files"
	}
	return peerdir.Open(cfg.PeersDir, record, index), nil
}
