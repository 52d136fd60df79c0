package split

import "time"

// VisitWaits reports for how long the hosts' writes have waited for the frame that is being filled. It must be called
// before [Peer.Flushed].
func (p *Peer) VisitWaits(now time.Duration, visit func(wait time.Duration, writes int)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range p.link.Session.Writes() {
		visit(max(now-g.At, 0), g.Count) // A host may have written since the caller read the clock.
	}
}
