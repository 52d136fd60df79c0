package split

import (
	"testing"
	"testing/synctest"

	"sheaf/internal/core/split/stream"
	"sheaf/netstack"
)

func TestLostConnectionsAreBounded(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		p, x := l.hub.Peer, l.hub.proxy
		x.hosts = new(netstack.Stack) // A reset that started would panic.
		for range maxAttempts {
			x.resets.slots <- struct{}{}
		}
		p.mu.Lock()
		for range maxLost + 1 {
			p.lost.add(stream.Key{Local: broker, Remote: l.nextClient()})
		}
		queued := len(p.lost.queue)
		p.mu.Unlock()
		synctest.Wait()
		if queued != maxLost || len(p.lost.queue) != maxLost-1 {
			t.Errorf("%d connections were queued, and %d are left while the first waits for its reset", queued, len(p.lost.queue))
		}
		p.lost.halfOpen.add(stream.Key{Local: broker, Remote: l.nextClient()})
		if p.lost.halfOpen.size != maxLost {
			t.Errorf("%d connections count as half-open", p.lost.halfOpen.size)
		}
		x.cancel()
		<-x.resets.slots
		x.relays.Wait()
	})
}
