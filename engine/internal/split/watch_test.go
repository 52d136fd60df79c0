package split

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/system"
	"sheaf/internal/core/split/servers"
	"sheaf/internal/core/split/stream"
)

// A failedServer counts the connections that it fails.
type failedServer struct{ attempts, probes atomic.Int64 }

// failServer makes all of the hub's connections fail.
func (l *link) failServer(cause error) *failedServer {
	s := new(failedServer)
	l.hub.proxy.connect = func(c *conn, _, _ netip.AddrPort) {
		s.attempts.Add(1)
		c.fail(cause)
	}
	l.hub.proxy.prober.try = func(context.Context, netip.Addr, netip.AddrPort) error {
		s.probes.Add(1)
		return cause
	}
	return s
}

// retry makes n attempts, a second apart, which must all fail with the given error.
func (l *link) retry(n int, want error) {
	l.t.Helper()
	for range n {
		if a := <-l.syn(l.nextClient()); !errors.Is(a.err, want) {
			l.t.Fatalf("got %v, want %v", a.err, want)
		}
		time.Sleep(sec)
	}
}

func TestWatchAnswersAsTheServerDid(t *testing.T) {
	for cause, bytes := range map[error]uint64{system.ECONNREFUSED: 100, system.EHOSTUNREACH: 148, system.ETIMEDOUT: 60} {
		bubble(t, func(t *testing.T, l *link) {
			server, want := l.failServer(cause), errorOf(outcomeOf(cause))
			l.retry(10, want)
			before := l.site.Counters()
			frames := l.framesDuring(func() { l.retry(10, want) })
			after := l.site.Counters()
			avoided := after.AvoidedSent + after.AvoidedReceived - before.AvoidedSent - before.AvoidedReceived
			if frames > 0 || avoided != 10*bytes {
				t.Errorf("%v: %d frames crossed, and %d bytes count as avoided", cause, frames, avoided)
			}
			time.Sleep(2 * watchTime) // The client has given up.
			reserved := l.site.Status().Reserved + l.hub.Status().Reserved
			if probes := server.probes.Load(); reserved != 0 || probes > int64(watchTime/probePause) {
				t.Errorf("%v: %d bytes are still reserved after %d probes", cause, reserved, probes)
			}
		})
	}
}

func TestAttemptCrossesWithoutAReliableWatch(t *testing.T) {
	for name, event := range map[string]func(*link){
		"the peer is silent": func(*link) { time.Sleep(maxWatchSilence) },
		"the peer restarts": func(l *link) {
			l.down()
			l.hub.Reset()
			l.up()
		},
		"the peer is older": func(l *link) {
			l.down()
			l.hub.Reset()
			l.version = watchVersion - 1
			l.up()
			l.retry(10, system.ECONNREFUSED)
		},
	} {
		bubble(t, func(t *testing.T, l *link) {
			server := l.failServer(system.ECONNREFUSED)
			l.retry(10, system.ECONNREFUSED)
			event(l)
			synctest.Wait()
			before := server.attempts.Load()
			l.retry(1, system.ECONNREFUSED)
			if n := server.attempts.Load() - before; n != 1 {
				t.Errorf("%s: %d attempts crossed", name, n)
			}
		})
	}
}

// openWatches opens watches for n clients, and returns how many the hub has declined.
func (l *link) openWatches(n int) (declined int) {
	var watches []*stream.Stream
	l.site.mu.Lock()
	for client := l.nextClient().Addr(); len(watches) < n; client = client.Next() {
		s, _ := l.site.link.Session.Ask(l.now(), stream.Key{Local: netip.AddrPortFrom(client, stream.WatchPort), Remote: broker})
		watches = append(watches, s)
	}
	l.site.update(l.now())
	l.site.mu.Unlock()
	time.Sleep(sec / 2)
	l.site.mu.Lock()
	defer l.site.mu.Unlock()
	for _, s := range watches {
		if s.Outcome() == stream.Refused {
			declined++
		}
	}
	return declined
}

func TestWatchesAreBoundedAndShareTheirProbes(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		server := l.failServer(system.ECONNREFUSED)
		declined := l.openWatches(servers.MaxFailing + 1)
		time.Sleep(10 * probePause)
		if probes := server.probes.Load(); declined != 1 || probes != 10 {
			t.Errorf("%d watches were declined, and the server got %d probes", declined, probes)
		}
	})
}

func TestHostProbesOnlyCoveredServers(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.failServer(system.ECONNREFUSED)
		l.hub.proxy.cfg.NoStack = true
		l.hub.proxy.options.Load().Servers = []netip.AddrPort{netip.AddrPortFrom(broker.Addr(), 4222)}
		if l.openWatches(1) != 1 {
			t.Error("the watch was accepted")
		}
	})
}

func TestBlockedClientDoesNotHideARecovery(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		r := &l.hub.proxy.prober
		blocked := l.nextClient().Addr()
		away := blocked.Next()
		admitted := away.Next()
		r.try = func(ctx context.Context, client netip.Addr, _ netip.AddrPort) error {
			if client != admitted {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		ctx, end := context.WithTimeout(t.Context(), watchTime)
		defer r.join(broker, &watcher{blocked, func() bool { return false }, func() {}})()
		defer r.join(broker, &watcher{away, func() bool { return true }, func() {}})()
		defer r.join(broker, &watcher{admitted, func() bool { return false }, end})()
		began := l.now()
		<-ctx.Done()
		if took := l.now() - began; took != 2*probePause+probeAnswerWait {
			t.Errorf("the recovery was noticed after %v", took)
		}
	})
}
