package tunnel

import (
	"context"
	"fmt"
	"testing"
	"time"
)

func TestReconnectWindowGrowsWithTheFleet(t *testing.T) {
	for _, carrier := range DefaultCarriers {
		for connected, seconds := range map[int]time.Duration{99: 0, 100: 1, 1000: 10, 12_700: 127, 12_800: 127} {
			p := newPair(t, []Carrier{carrier}, nil)
			for range connected {
				p.b.connected.set(new(Peer), true)
			}
			a, b := p.lanes(t, ClassMessages)
			say(t, b, a, "the lane starts after the window")
			if got := a.conn.info().window; got != seconds*time.Second || p.b.connected.len() != connected+1 {
				t.Errorf("%v with %d sites: a window of %v", carrier, connected, got)
			}
			if p.b.Close(); p.b.connected.len() != connected {
				t.Error("a peer that has left still counts")
			}
		}
	}
}

func TestPausedListenerAnswersAfterStart(t *testing.T) {
	for _, carrier := range DefaultCarriers {
		p := newPair(t, []Carrier{carrier}, func(_, b *Config) { b.Paused = true })
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := p.toB.Lane(ctx, ClassMessages); err == nil {
			t.Fatalf("%v connected before Start", carrier)
		}
		if err := p.b.Start(); err != nil {
			t.Fatal(err)
		}
		p.lanes(t, ClassMessages)
	}
}

func TestAbsentPeersHaveNoGoroutine(t *testing.T) {
	const absent = 500
	before := len(ownGoroutines())
	p := newPair(t, nil, func(_, b *Config) {
		for i := range absent {
			b.Peers = append(b.Peers, PeerConfig{Name: fmt.Sprint(i), Fingerprints: []Fingerprint{{byte(i >> 8), byte(i), 1}}})
		}
	})
	active := make(chan struct{})
	p.toA.AfterActive(func() { close(active) })
	p.b.Peer("0").AfterActive(func() { t.Error("an absent peer became active") })
	p.lanes(t, ClassMessages)
	<-active
	if n := len(ownGoroutines()) - before; n >= absent {
		t.Errorf("%d goroutines", n)
	}
}
