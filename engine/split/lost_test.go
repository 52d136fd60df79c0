package split

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/packet/layer4"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/stream"
	"sheaf/parsers/ip"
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

// A backendInterceptor takes all streams. It dials its backend as the client, unless that is zero.
type backendInterceptor struct {
	Interceptor
	backend netip.AddrPort
}

func (backendInterceptor) TakesStream(_, _ netip.AddrPort) bool { return true }

func (i backendInterceptor) DialsAsClient(_, _ netip.AddrPort) (netip.AddrPort, bool) {
	return i.backend, i.backend.IsValid()
}

func TestLostRelayIsResetWhereItHasConnected(t *testing.T) {
	for _, backend := range []netip.AddrPort{netip.MustParseAddrPort("172.31.0.5:8883"), {}} {
		bubble(t, func(t *testing.T, l *link) {
			p, x := l.hub.Peer, l.hub.proxy
			x.hosts = l.startHosts(hosttcp.Config{NoStack: true, Reflection: hosttcp.NewReflection(tunnel.Fingerprint{}, nil, x.cfg.Log)})
			x.cfg.Interceptor = backendInterceptor{backend: backend}
			var got, reported netip.AddrPort
			p.lost.onLost = func(_ time.Duration, local, _ netip.AddrPort) { reported = local }
			x.resets.write = func(packets [][]byte) {
				var h ip.Header
				_ = h.Parse(packets[0])
				_, got, _ = layer4.ConnectionOf(&h)
			}
			p.mu.Lock()
			p.lost.add(stream.Key{Local: broker, Remote: l.nextClient()})
			p.mu.Unlock()
			synctest.Wait()
			if got != backend {
				t.Errorf("the reset goes to %v, not to %v", got, backend)
			}
			if reported != backend {
				t.Errorf("the lost host is reported as %v, not as %v", reported, backend)
			}
			x.hosts.Close()
		})
	}
}

// No host sends a FIN or a reset in these cases, so only the gateway knows that the connection has ended.
func TestOwnResetsAreReported(t *testing.T) {
	for name, end := range map[string]func(l *link, server *host){
		"the site restarts": func(l *link, _ *host) {
			l.down()
			l.site.Reset()
			l.up()
		},
		"the site stays away": func(l *link, _ *host) { l.down() },
		"the relay gives up":  func(_ *link, server *host) { server.Reset() },
	} {
		bubble(t, func(t *testing.T, l *link) {
			ended := make(chan stream.Key, 10)
			l.hub.mu.Lock()
			l.hub.cfg.OnEnded = func(_ time.Duration, local, remote netip.AddrPort) {
				ended <- stream.Key{Local: local, Remote: remote}
			}
			l.hub.mu.Unlock()
			_, server := l.connect(connect)
			if len(ended) > 0 {
				t.Fatalf("%s: an open connection is reported", name)
			}

			end(l, server)
			time.Sleep(2 * retention)
			if n := len(ended); n != 1 || <-ended != server.stream.Key() {
				t.Errorf("%s: %d reports, want one of %v", name, n, server.stream.Key())
			}
		})
	}
}
