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
		x.Stack = new(netstack.Stack) // A probe that started would panic.
		for range maxProbes {
			x.resets.slots <- struct{}{}
		}
		p.mu.Lock()
		for range maxLost + 1 {
			p.noteLost(stream.Key{Local: broker, Remote: l.nextClient()})
		}
		queued := len(p.lost)
		p.mu.Unlock()
		synctest.Wait()
		if queued != maxLost || len(p.lost) != maxLost-1 {
			t.Errorf("%d connections were queued, and %d are left while the first waits for its probe", queued, len(p.lost))
		}
		p.halfOpen.add(stream.Key{Local: broker, Remote: l.nextClient()})
		if p.halfOpen.size != maxLost {
			t.Errorf("%d connections count as half-open", p.halfOpen.size)
		}
		x.cancel()
		<-x.resets.slots
		x.relays.Wait()
	})
}
