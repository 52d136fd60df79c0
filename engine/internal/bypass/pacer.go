package bypass

import (
	"sync"
	"time"
)

const (
	// After a scan, the next must wait for restFactor times as long as it took, and at least for minRest.
	// Scans thereby take at most 2 % of one CPU, however large the host's tables are.
	restFactor = 50
	minRest    = 200 * time.Millisecond
	// maxWait is how long a caller waits for a scan. The previous result serves meanwhile.
	maxWait = 2 * time.Second
)

// A Pacer runs scans on demand. The zero value is ready, and is safe for concurrent use.
type Pacer struct {
	mu sync.Mutex
	// running is closed when the current scan ends. It is nil between scans.
	running chan struct{}
	next    time.Time
}

// Run calls scan unless it is too early for that, and waits for a scan that is running. A scan returns its duration.
func (p *Pacer) Run(scan func() time.Duration) {
	p.mu.Lock()
	if p.running == nil && !time.Now().Before(p.next) {
		p.running = make(chan struct{})
		go p.run(scan)
	}
	running := p.running
	p.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-time.After(maxWait):
		}
	}
}

func (p *Pacer) run(scan func() time.Duration) {
	took := scan()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = time.Now().Add(max(minRest, restFactor*took))
	close(p.running)
	p.running = nil
}
