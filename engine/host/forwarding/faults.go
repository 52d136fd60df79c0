package forwarding

import (
	"log/slog"
	"slices"
	"sync"
)

const (
	// maxFaults limits a list of faults. The LANs beyond it are not named until others have been fixed.
	maxFaults = 8
	seeDoctor = `"sheaf doctor" prints the fix`
)

// A faultList has the present reasons why the host does not forward for a LAN.
type faultList struct {
	mu     sync.Mutex
	faults []string
}

// set replaces the faults, and logs the new ones.
func (l *faultList) set(faults []string, log *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()

	faults = faults[:min(len(faults), maxFaults)]
	for _, f := range faults {
		if !slices.Contains(l.faults, f) {
			log.Warn("other hosts cannot use the tunnel", "why", f)
		}
	}
	l.faults = faults
}

func (l *faultList) list() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.faults)
}
