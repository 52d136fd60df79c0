package forwarding

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"sheaf/internal/base/lifecycle"
)

// firewallRestRatio is how many times as long as it has worked a FirewallWatch rests. Some hosts have large rulesets that
// change all the time.
const firewallRestRatio = 20

// A FirewallWatch reports the LANs whose packets the host's firewall drops.
type FirewallWatch struct {
	cfg    KeeperConfig
	drops  func(lan netip.Prefix) error
	wake   chan struct{}
	faults faultList
	// checkMu serialises the checks, so that an older result cannot replace a newer one.
	checkMu sync.Mutex
}

// NewFirewallWatch returns a watch that asks drops about each of the LANs.
func NewFirewallWatch(cfg KeeperConfig, drops func(lan netip.Prefix) error) *FirewallWatch {
	return &FirewallWatch{cfg: cfg, drops: drops, wake: make(chan struct{}, 1)}
}

// Wake asks for a check. It never blocks.
func (w *FirewallWatch) Wake() { lifecycle.Signal(w.wake) }

// Run makes the checks until ctx ends.
func (w *FirewallWatch) Run(ctx context.Context) {
	var next time.Time
	for receive(ctx, w.wake) {
		if start := time.Now(); !start.Before(next) {
			w.check()
			next = time.Now().Add(min(firewallRestRatio*time.Since(start), time.Minute))
		}
	}
}

// Faults returns the present faults. If there were any, it checks again, so that a fix shows at once.
func (w *FirewallWatch) Faults() []string {
	if len(w.faults.list()) > 0 {
		w.check()
	}
	return w.faults.list()
}

func (w *FirewallWatch) check() {
	w.checkMu.Lock()
	defer w.checkMu.Unlock()

	var faults []string
	for _, lan := range w.cfg.LANs() {
		if !versionOf(lan).IsOn(w.cfg.Root, w.cfg.Tunnel) { // The devices may use only a bridge on this host.
			continue
		}
		if err := w.drops(lan); err != nil {
			faults = append(faults, fmt.Sprintf("the firewall's %v; %s", err, seeDoctor))
		}
	}
	w.faults.set(faults, w.cfg.Log)
}
