package bridge

import (
	"path/filepath"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/tunnel"
)

// RetainedPath returns the file in which the gateway remembers the retained messages of its bridge, or "" for none.
// It must outlast a reboot, as mosquitto's copies of them do.
func RetainedPath(cfg *config.Config) string {
	beside := config.StatePath(cfg, tunnel.Fingerprint{})
	if beside == "" {
		return ""
	}
	return filepath.Join(durable.FlashDir(filepath.Dir(beside)),
		strings.TrimSuffix(filepath.Base(cfg.BridgePath()), ".bridge")+durable.RetainedSuffix)
}
