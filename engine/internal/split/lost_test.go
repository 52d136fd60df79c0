package split

import (
	"testing"
	"testing/synctest"

	"sheaf/engine/internal/hosttcp"
	"sheaf/internal/core/split/stream"
	"sheaf/tunnel"
)

func TestLostConnectionsAreBounded(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		p, x := l.hub.Peer, l.hub.proxy
		// A reset that started would panic, because the proxy cannot write.
		x.hosts = l.startHosts(hosttcp.Config{NoStack: true, Reflection: hosttcp.NewReflection(tunnel.Fingerprint{}, nil, x.cfg.Log)})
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
		go x.hosts.Close()
		synctest.Wait()
		<-x.resets.slots
	})
}
