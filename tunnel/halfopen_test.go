package tunnel

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// callerFrom returns a call from the nth network that can be ended.
func callerFrom(s share, n int) *caller {
	return &caller{roster: &roster{}, share: s, source: source{network: networkOf(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}))}, end: func() {}}
}

// At a limit nobody gives way, past it one does: any of its own share, never the newcomer.
func TestHalfOpenGivesWay(t *testing.T) {
	for places := 2; places <= 8; places++ {
		for step, limits := range []halfOpenLimits{{places: 99, perSource: places}, {places: places, perSource: 1}} {
			victims := map[int]bool{}
			for range 300 {
				h := newHalfOpen(limits)
				kept, bearer := callerFrom(familiar, 0), callerFrom(strange, 0)
				h.enter(kept)
				h.enter(bearer)
				h.hello(bearer, &Peer{})
				for i := range places + 1 {
					c := callerFrom(strange, i*step)
					c.end = func() { victims[i] = true }
					if err := h.enter(c); err != nil || c.evicted || kept.evicted || bearer.evicted || h.stats.Evicted != uint64(i/places) {
						t.Fatalf("%+v, call %d: %v, %+v", limits, i, err, h.stats)
					}
				}
			}
			if len(victims) != places {
				t.Errorf("%+v: only %v gave way", limits, victims)
			}
		}
	}
}

// Whatever happens in whatever order, the limits hold and each call is counted once.
func TestHalfOpenBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHalfOpen(halfOpenLimits{places: rapid.IntRange(2, 8).Draw(t, "places"), perSource: 2})
		peers, entered := []*Peer{nil, {}, {}}, 0
		var calls []*caller
		for range 200 {
			if step := rapid.IntRange(0, 5).Draw(t, "step"); step < 3 || calls == nil {
				c := callerFrom(strange+share(step%2), rapid.IntRange(0, 9).Draw(t, "source"))
				c.end = nil
				if entered++; h.enter(c) == nil {
					calls = append(calls, c)
				}
			} else if c := calls[rapid.IntRange(0, len(calls)-1).Draw(t, "call")]; step == 3 {
				h.leave(c, nil)
			} else if c.end == nil {
				h.hello(c, peers[rapid.IntRange(0, 2).Draw(t, "token")])
				h.endsBy(c, func() {})
			}
			for _, calls := range h.shares {
				placed, by := 0, map[source]int{}
				for _, c := range calls {
					if !c.evicted {
						placed++
						by[c.source]++
					}
					if placed > h.limits.places || by[c.source] > 2 || len(calls) > overhang*h.limits.places && c.share < token || c.evicted && c.end != nil {
						t.Fatalf("%d of %d have places: %v", placed, len(calls), by)
					}
				}
			}
			if s := h.snapshot(); s.HalfOpen+int(s.Accepted+s.Evicted+s.Busy) != entered {
				t.Fatalf("%d calls: %+v", entered, s)
			}
		}
	})
}

func TestHalfOpenOverhang(t *testing.T) {
	for step, most := range []int{sourceOverhang * defaultHalfOpen.perSource, overhang * defaultHalfOpen.places} {
		h := newHalfOpen(defaultHalfOpen)
		for i := range most + 1 {
			c := callerFrom(strange, i*step)
			c.end = nil
			if err := h.enter(c); (err != nil) != (i == most) {
				t.Fatalf("call %d: %v", i, err)
			}
		}
		if err := h.enter(callerFrom(familiar, 0)); err != nil {
			t.Error(err)
		}
	}
}

func TestDeadlinesShrink(t *testing.T) {
	for step, limits := range []halfOpenLimits{{places: 99, perSource: 8}, {places: 8, perSource: 2}} {
		h := newHalfOpen(limits)
		for i, want := range []time.Duration{5, 5, 5, 5, 5, 4, 3, 2, 1, 1} {
			c := callerFrom(strange, i*step)
			if got := h.timeout(c); got != want*time.Second || h.timeout(callerFrom(familiar, 0)) != handshakeTimeout {
				t.Errorf("%+v: call %d has %v", limits, i, got)
			}
			h.enter(c)
		}
	}
}

// Calls in a peer's name take nothing from it, before they have proved the address.
func TestAddressesCountAfterRetry(t *testing.T) {
	tun := newTunnel(t, Config{Key: newKey(t)})
	h, from := tun.halfQUIC, &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1)}
	h.enter(tun.newCaller(from, true))
	for i := range defaultHalfOpen.unproven {
		c := tun.newCaller(from, false)
		c.end = func() { t.Error("one gave way") }
		if h.retry() || h.enter(c) != nil {
			t.Fatalf("no place for call %d", i)
		}
	}
	if !h.retry() || h.timeout(tun.newCaller(from, true)) != handshakeTimeout {
		t.Errorf("%+v", h.snapshot())
	}
}

func TestHellosWithoutTokenArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHalfOpen(defaultHalfOpen)
		answered := func(s share, of *Peer) bool {
			c := callerFrom(s, 0)
			h.enter(c)
			defer h.leave(c, context.Canceled)
			return h.hello(c, of)
		}
		for range 2 {
			for i := range defaultHalfOpen.hellos + 1 {
				if answered(strange, nil) != (i < defaultHalfOpen.hellos) || !answered(strange, &Peer{}) {
					t.Fatalf("call %d", i)
				}
			}
			if !answered(familiar, nil) {
				t.Error("another share is not answered")
			}
			time.Sleep(time.Second)
		}
	})
}
