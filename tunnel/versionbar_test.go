package tunnel

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
)

func TestVersionBar(t *testing.T) {
	var b versionBar
	start, old, upgraded := time.Unix(1e9, 0), [8]byte{1}, [8]byte{2}
	if err := b.check(start, [8]byte{}); err != nil {
		t.Errorf("the zero value gives %v", err)
	}

	b.raise(start, old)
	b.raise(start.Add(versionGrace/2), old)
	for after, want := range map[time.Duration]time.Duration{
		versionGrace - 1: 0, versionGrace: versionGrace, versionPauseMax: versionPauseMax, 24 * time.Hour: versionPauseMax,
	} {
		var got time.Duration
		if d, ok := errors.AsType[*Deferral](b.check(start.Add(after), old)); ok {
			got = d.RetryAfter
		}
		if got != want {
			t.Errorf("after %v, the process is deferred for %v, want %v", after, got, want)
		}
	}

	later := start.Add(time.Hour)
	if err := b.check(later, upgraded); err != nil {
		t.Errorf("another process gets %v", err)
	}
	b.raise(later, upgraded)
	if err := b.check(later, upgraded); err != nil {
		t.Errorf("another process gets %v before its own grace has passed", err)
	}
}

// declineAll declines a peer's messages lanes until ctx ends, and counts them.
func declineAll(ctx context.Context, p *Peer, why Reason, lanes *atomic.Int32) {
	for ctx.Err() == nil {
		if l, err := p.Lane(ctx, ClassMessages); err == nil {
			lanes.Add(1)
			time.Sleep(100 * time.Millisecond) // The ends exchange their Hellos.
			l.Decline(why)
		}
	}
}

// The initiator keeps its pause at declineMax, so only the listener can make the handshakes rarer. It must not do so
// for another reason than the versions, because such a fault may pass while the initiator keeps running.
func TestListenerDefersOnlyAnIncompatibleProcess(t *testing.T) {
	for why, isDeferred := range map[Reason]bool{ReasonVersion: true, ReasonLimit: false} {
		inMemory(t, func(t *testing.T, n *memnet.Network) {
			p := newPair(t, n, []Carrier{TLS}, nil)
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			var opened, accepted atomic.Int32
			var ends sync.WaitGroup
			ends.Go(func() { declineAll(ctx, p.toB, ReasonProtocol, &opened) })
			ends.Go(func() { declineAll(ctx, p.toA, why, &accepted) })
			ends.Wait()

			s := p.toB.Status()
			if (s.Deferred == ReasonVersion) != isDeferred || (accepted.Load() < 10) != isDeferred || s.Attempts > 12 {
				t.Errorf("%v: %d lanes and %d failed attempts in an hour, deferred for %q; want a deferral: %v",
					why, accepted.Load(), s.Attempts, s.Deferred, isDeferred)
			}

			p.a.Close()
			restarted := newTunnel(t, p.cfgA)
			a, b := openBoth(t, restarted.Peer("b"), p.toA, ClassMessages)
			say(t, a, b, "upgraded")
		})
	}
}
