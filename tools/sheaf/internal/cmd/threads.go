package cmd

import (
	"os"
	"runtime"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
)

// setThreads chooses how many threads run Go code, unless GOMAXPROCS does.
func setThreads(cfg *engine.Config) {
	switch {
	case os.Getenv("GOMAXPROCS") != "":
	case oneThreadSuffices(cfg):
		runtime.GOMAXPROCS(1)
	default:
		runtime.SetDefaultGOMAXPROCS()
	}
}

// oneThreadSuffices reports whether the gateway only forwards packets between a TUN interface and
// one peer at a time. A packet then passes through a chain of goroutines, and with a second thread
// each hand-off wakes that thread for nothing. Several peers, guests, TLS handshakes and the
// userspace stack have work that can run in parallel.
func oneThreadSuffices(cfg *engine.Config) bool {
	if cfg.TUN == nil || cfg.VM != nil || cfg.PeersDir != "" || cfg.Enrol != nil ||
		slices.ContainsFunc(cfg.TLS, func(t config.TLS) bool { return t.Certificate != "" }) {
		return false
	}
	for i, p := range cfg.Peers {
		if i > 0 && (p.Group == "" || p.Group != cfg.Peers[0].Group) {
			return false
		}
	}
	return true
}
