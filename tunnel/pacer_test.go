package tunnel

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/memnet"
)

func TestPacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		take := func(n int, life time.Duration) (waited time.Duration) {
			for range n {
				d := max(time.Until(p.ready()), 0)
				time.Sleep(d)
				waited += d
				p.started(time.Now())
				time.Sleep(life)
			}
			return waited
		}
		if d := take(100, paceEvery) + take(1, time.Hour) + take(paceBurst, 0); d != 0 {
			t.Errorf("lanes that last, and a burst, waited for %v", d)
		}
		if d := take(10, 0); d != 10*paceEvery {
			t.Errorf("10 more waited for %v", d)
		}
	})
}

// A peer that does not pace itself is paced by the end that listens.
func TestListenerPacesEpochs(t *testing.T) {
	eachTransport(t, func(t *testing.T, n *memnet.Network, c []Carrier) {
		p := newPair(t, n, c, nil)
		p.lanes(t, ClassMessages)
		p.toA.mu.Lock()
		p.toA.lanes.classes[ClassMessages].pace.full = time.Now().Add(time.Hour)
		p.toA.mu.Unlock()
		if _, err := p.toB.Lane(t.Context(), ClassMessages); err != nil {
			t.Fatal(err)
		}
		wantNoLane(t, p.toA)
	})
}

// wantNoLane checks that a peer whose pacer is blocked for an hour yields no lane.
func wantNoLane(t *testing.T, p *Peer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), paceEvery)
	defer cancel()
	if _, err := p.Lane(ctx, ClassMessages); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the pacer was ignored: %v", err)
	}
}

func TestListenerPacesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newKey(t).Fingerprint()
		tun := newTunnel(t, Config{Key: newKey(t), Peers: []PeerConfig{{Name: "a", Fingerprints: []Fingerprint{f}, Endpoint: "127.0.0.1:9"}}})
		p, c := tun.Peer("a"), &fakeConn{connInfo: connInfo{keys: keys{tun.Fingerprint(), f}}}
		for _, want := range []int{inboundBurst, 10} {
			taken := 0
			for range 2 * inboundBurst {
				if p.gate.expect(c) == nil {
					taken++
				}
				p.event(p.ctx, func(time.Time) { p.conns.forget(c, nil) })
			}
			if taken != want {
				t.Errorf("%d taken, want %d", taken, want)
			}
			time.Sleep(10 * inboundEvery)
		}
	})
}

// Declined lanes are retried with exponential backoff, which ends when the peer
// may have changed.
func TestPacerDeclines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		wait := func() time.Duration {
			d := max(time.Until(p.ready()), 0)
			time.Sleep(d)
			p.started(time.Now())
			return d
		}
		wait()
		for i, want := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
			p.decline(ReasonProtocol)
			if got := wait(); got != want*time.Second {
				t.Errorf("wait %d: %v", i, got)
			}
		}
		p.decline(ReasonProtocol)
		p.resetBackoff()
		if got := wait(); got != 0 {
			t.Errorf("with a new connection: %v", got)
		}
		p.decline(ReasonProtocol)
		wait()
		if got := wait(); got > declineMin { // The previous lane was accepted.
			t.Errorf("after agreement: %v", got)
		}
		p.decline(ReasonProtocol)
		if got := wait(); got != declineMin {
			t.Errorf("again: %v", got)
		}
	})
}

func TestPacerWaitsLongerWithoutACommonVersion(t *testing.T) {
	var p pacer
	for range 20 {
		p.decline(ReasonVersion)
	}
	p.decline(ReasonUnknown) // This lane has ended before the peer's Hello.
	if p.pause != versionPauseMax {
		t.Errorf("the pause is %v, want %v", p.pause, versionPauseMax)
	}
}
