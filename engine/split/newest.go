package split

import "time"

// Newest returns how long ago the peer's last connection was opened, and the link's round-trip time. It reports false
// if the peer has no connection. The peer may be nil.
func (p *Peer) Newest() (age, rtt time.Duration, ok bool) {
	if p == nil {
		return 0, 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now() - p.lastOpened, p.link.RTT, len(p.conns) > 0
}
