package engine

import (
	"path/filepath"
	"strings"

	"sheaf/engine/bridge"
	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/engine/routing/peers"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

// A bridgeRelay serves the bridge of "sheaf bridge", and tells the hubs about its condition.
type bridgeRelay struct {
	server *bridge.Server // server is nil without a configuration file.
	peers  *peers.Set
}

// newBridgeRelay takes the gateway's own configuration. The relay listens at once if a bridge is installed.
func newBridgeRelay(path *packetPath, own *Config) *bridgeRelay {
	server := bridge.Open(own.BridgePath(), retainedPath(own), localnet.On(path.network.tunnel), path.log)
	return &bridgeRelay{server: server, peers: path.peers}
}

// retainedPath returns the file in which the gateway remembers the retained messages of its bridge, or "" for none.
// It must outlast a reboot, as mosquitto's copies of them do.
func retainedPath(cfg *Config) string {
	beside := config.StatePath(cfg, tunnel.Fingerprint{})
	if beside == "" {
		return ""
	}
	return filepath.Join(durable.FlashDir(filepath.Dir(beside)),
		strings.TrimSuffix(filepath.Base(cfg.BridgePath()), ".bridge")+durable.RetainedSuffix)
}

// poll follows the bridge's record, and reports to the hubs.
func (b *bridgeRelay) poll() {
	if b.server != nil {
		b.peers.ReportBridge(b.server.Poll(b.peers.BridgeEvidence))
	}
}

// Close ends the bridge's connections.
func (b *bridgeRelay) Close() error { return b.server.Close() }
