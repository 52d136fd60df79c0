package admission

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/tunnel/identity"
)

// entryFrom returns an evictable handshake from the nth network.
func entryFrom(s pool, n int) *Entry {
	return &Entry{pool: s, source: source{network: networkOf(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}))}, end: func() {}}
}

// At a limit nothing is evicted. Past it any entry of the same pool may be, but never the
// newcomer.
func TestEviction(t *testing.T) {
	for slots := 2; slots <= 8; slots++ {
		for step, limits := range []Limits{{Slots: 99, PerSource: slots}, {Slots: slots, PerSource: 1}} {
			victims := map[int]bool{}
			for range 300 {
				h := newTable(limits)
				kept, bearer := entryFrom(knownNetwork, 0), entryFrom(unknownNetwork, 0)
				h.Enter(kept)
				h.Enter(bearer)
				h.Hello(bearer, "a")
				for i := range slots + 1 {
					c := entryFrom(unknownNetwork, i*step)
					c.end = func() { victims[i] = true }
					if err := h.Enter(c); err != nil || c.evicted || kept.evicted || bearer.evicted || h.stats.Evicted != uint64(i/slots) {
						t.Fatalf("%+v, call %d: %v, %+v", limits, i, err, h.stats)
					}
				}
			}
			if len(victims) != slots {
				t.Errorf("%+v: only %v was evicted", limits, victims)
			}
		}
	}
}

// For any sequence of operations, the limits hold and each handshake is counted
// once.
func TestHalfOpenBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newTable(Limits{Slots: rapid.IntRange(2, 8).Draw(t, "places"), PerSource: 2})
		peers, entered := []string{"", "a", "b"}, 0
		var entries []*Entry
		for range 200 {
			if step := rapid.IntRange(0, 5).Draw(t, "step"); step < 3 || entries == nil {
				c := entryFrom(unknownNetwork+pool(step%2), rapid.IntRange(0, 9).Draw(t, "source"))
				c.end = nil
				entered++
				if h.Enter(c) == nil {
					entries = append(entries, c)
				}
			} else if c := entries[rapid.IntRange(0, len(entries)-1).Draw(t, "call")]; step == 3 {
				h.Leave(c, nil)
			} else if c.end == nil {
				h.Hello(c, peers[rapid.IntRange(0, 2).Draw(t, "token")])
				h.OnEvict(c, func() {})
			}
			for _, entries := range h.pools {
				placed, by := 0, map[source]int{}
				for _, c := range entries {
					if !c.evicted {
						placed++
						by[c.source]++
					}
					if placed > h.limits.Slots || by[c.source] > 2 || len(entries) > overcommit*h.limits.Slots && c.pool < withToken || c.evicted && c.end != nil {
						t.Fatalf("%d of %d have places: %v", placed, len(entries), by)
					}
				}
			}
			if s := h.Stats(); s.HalfOpen+int(s.Accepted+s.Evicted+s.Busy) != entered {
				t.Fatalf("%d calls: %+v", entered, s)
			}
		}
	})
}

func TestHalfOpenOvercommit(t *testing.T) {
	for step, most := range []int{sourceOvercommit * DefaultLimits.PerSource, overcommit * DefaultLimits.Slots} {
		h := newTable(DefaultLimits)
		for i := range most + 1 {
			c := entryFrom(unknownNetwork, i*step)
			c.end = nil
			if err := h.Enter(c); (err != nil) != (i == most) {
				t.Fatalf("call %d: %v", i, err)
			}
		}
		if err := h.Enter(entryFrom(knownNetwork, 0)); err != nil {
			t.Error(err)
		}
	}
}

func TestDeadlinesShrink(t *testing.T) {
	for step, limits := range []Limits{{Slots: 99, PerSource: 8}, {Slots: 8, PerSource: 2}} {
		h := newTable(limits)
		for i := range 20 {
			c := entryFrom(knownNetwork, i*step)
			h.Enter(c) // This pool is full of handshakes that can be evicted.
		}
		for i, want := range append(slices.Repeat([]time.Duration{180000}, 9), 140000, 100000, 60000, 20000, 20000) {
			c := entryFrom(unknownNetwork, i*step)
			c.end = nil
			if got := h.Timeout(c); got != want*time.Millisecond || h.Timeout(entryFrom(knownNetwork, 0)) != HandshakeTimeout {
				t.Errorf("%+v: call %d has %v", limits, i, got)
			}
			h.Enter(c)
		}
	}
}

// Packets with a forged source address do not use up the slots of the address's
// owner.
func TestAddressesCountAfterRetry(t *testing.T) {
	var networks Networks
	h, from := newTable(DefaultLimits), netip.MustParseAddr("192.0.2.1")
	h.Enter(networks.Classify(from, true))
	for i := range DefaultLimits.Unproven {
		c := networks.Classify(from, false)
		c.end = func() { t.Error("one was evicted") }
		if h.Retry() || h.Enter(c) != nil {
			t.Fatalf("no place for call %d", i)
		}
	}
	if !h.Retry() || h.Timeout(networks.Classify(from, true)) != HandshakeTimeout {
		t.Errorf("the table has %+v, want it to demand a retry, and to give a validated address the whole HandshakeTimeout", h.Stats())
	}
}

func TestHellosWithoutTokenArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTable(DefaultLimits)
		answered := func(s pool, of string) bool {
			c := entryFrom(s, 0)
			h.Enter(c)
			defer h.Leave(c, context.Canceled)
			return h.Hello(c, of)
		}
		for range 2 {
			for i := range DefaultLimits.Hellos + 1 {
				if answered(unknownNetwork, "") != (i < DefaultLimits.Hellos) || !answered(unknownNetwork, "a") {
					t.Fatalf("call %d", i)
				}
			}
			if !answered(knownNetwork, "") {
				t.Error("another pool is not answered")
			}
			time.Sleep(time.Second)
		}
	})
}

func newTable(limits Limits) *Table { return NewTable(limits, func() int { return 0 }) }

func TestKnownNetworks(t *testing.T) {
	var n Networks
	known := func(a string) bool { return n.Classify(netip.MustParseAddr(a), true).pool == knownNetwork }
	for _, peer := range []string{"a", "b", "b"} {
		n.Add(peer, netip.MustParseAddr("2001:db8::1"))
	}
	n.Add("a", netip.MustParseAddr("192.0.2.1"))
	for i := range networksPerPeer + 1 {
		if known("192.0.2.1") != (i < networksPerPeer) || known("192.0.2.0") {
			t.Errorf("wrong after %d other addresses", i)
		}
		n.Add("a", netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
	}
	if !known("2001:db8::ffff:0:0:2") || known("2001:db8:0:1::1") {
		t.Error("the second peer's /64 is not what is known")
	}
	n.Remove("a")
	n.Remove("b")
	if len(n.peers)+len(n.byPeer) != 0 {
		t.Errorf("removed peers left %v", n.peers)
	}
}

func TestTokens(t *testing.T) {
	key := identity.Fingerprint{1}
	good := NewToken(key, identity.Fingerprint{9}).String()
	for _, text := range []string{good, "", "h2", good[2:], good + "00", good[16:] + good[:16], NewToken(identity.Fingerprint{2}, identity.Fingerprint{9}).String()} {
		if token, ok := TokenIn([]string{identity.ALPN, text}); (ok && token.Matches(key)) != (text == good) {
			t.Errorf("wrong verdict on %q", text)
		}
	}
	if good == NewToken(key, identity.Fingerprint{9}).String() {
		t.Error("two tokens are equal, which lets an observer link them")
	}
}

// The sites behind one NAT address return together after a restart, and their handshakes queue up
// before their tokens are read. That must shorten no deadline, there or elsewhere.
func TestShareGrowsWithThePeersAtAnAddress(t *testing.T) {
	const most = maxSlots / sourceOvercommit
	for sites, share := range map[int]int{1: 16, 100: 115, most + 1: 16 + most, most + 2: 16 + most} {
		var networks Networks
		nat, elsewhere := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
		networks.Add("other", elsewhere)
		for i := range sites {
			networks.Add(fmt.Sprint(i), nat)
		}
		h := NewTable(DefaultLimits, func() int { return sites + 1 })
		for i := range sourceOvercommit*share + 1 {
			e := networks.Classify(nat, true)
			if full := h.Timeout(e) == HandshakeTimeout; full != (i <= share) {
				t.Fatalf("%d sites: handshake %d has %v", sites, i, h.Timeout(e))
			}
			if err := h.Enter(e); (err != nil) != (i == sourceOvercommit*share) {
				t.Fatalf("%d sites: handshake %d: %v", sites, i, err)
			}
		}
		if e := networks.Classify(elsewhere, true); h.Timeout(e) != HandshakeTimeout || h.Enter(e) != nil {
			t.Errorf("%d sites crowd out another address", sites)
		}
	}
}
