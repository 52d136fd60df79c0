package split

import "context"

// A broadcast wakes all goroutines that wait for a change. The peer's lock guards it, and the zero
// value is ready for use.
type broadcast struct {
	waiting chan struct{} // waiting is nil if no goroutine waits.
}

// next returns a channel that the next call of send closes.
func (b *broadcast) next() <-chan struct{} {
	if b.waiting == nil {
		b.waiting = make(chan struct{})
	}
	return b.waiting
}

func (b *broadcast) send() {
	if b.waiting != nil {
		close(b.waiting)
		b.waiting = nil
	}
}

// await waits for an event or the end of ctx. The caller holds mu, which is released meanwhile.
func (p *Peer) await(ctx context.Context, event <-chan struct{}) {
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-event:
	case <-ctx.Done():
	}
}
