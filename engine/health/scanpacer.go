package health

import (
	"sync"
	"time"
)

const (
	// Each scan must be paid for with restFactor times its duration, so that scans take at most 2 % of one CPU,
	// however large the host's tables are. Up to maxScanDebt may be unpaid, so that small tables are always read afresh.
	restFactor  = 50
	maxScanDebt = time.Minute
	// maxScanWait is how long a caller waits for a scan. The previous result serves meanwhile.
	maxScanWait = 2 * time.Second
)

// A ScanPacer runs scans on demand. The zero value is ready, and is safe for concurrent use.
type ScanPacer struct {
	mu sync.Mutex
	// running is closed when the current scan ends. It is nil between scans.
	running chan struct{}
	// paid is when the earlier scans will have been paid for.
	paid time.Time
}

// Run calls scan unless it is too early for that, and waits for a scan that is running. A scan returns its duration.
func (p *ScanPacer) Run(scan func() time.Duration) {
	p.mu.Lock()
	if p.running == nil && time.Until(p.paid) < maxScanDebt {
		p.running = make(chan struct{})
		go p.run(scan)
	}
	running := p.running
	p.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-time.After(maxScanWait):
		}
	}
}

func (p *ScanPacer) run(scan func() time.Duration) {
	took := scan()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paid = time.Now().Add(max(time.Until(p.paid), 0) + restFactor*took)
	close(p.running)
	p.running = nil
}
