package codec

import (
	"slices"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
)

// sizeClass rounds up only a little, and to sizes that Go's allocator provides exactly.
func TestSizeClass(t *testing.T) {
	for n, want := range map[int]int{1: 16, 16: 16, 17: 24, 25: 32, 33: 48, 1025: 1536, maxBody: maxBody} {
		if got := sizeClass(n); got != want {
			t.Errorf("room for %d is %d, expected %d", n, got, want)
		}
	}
	for n := 16; n <= 8*setLimit; n = sizeClass(n + 1) {
		if got := cap(slices.Grow([]byte(nil), n)); got != n {
			t.Errorf("%d bytes are allocated for %d", got, n)
		}
	}
}

// Recipient sets count towards the limit on bodies, and cause templates to be evicted.
func TestSetsCauseEviction(t *testing.T) {
	const each = 16 + 768 // a body, and 90 members
	for bodies, want := range map[uint32]int{3 * each: 3, 3*each - 1: 2} {
		limits := wire.DefaultLimits
		limits.Bodies = bodies
		x, fan := newExchange(t, Config{Limits: limits}), codectest.NewFanout(90)
		for _, topic := range "abcdeabc" {
			fan.Send(func(int) []byte { return codectest.Publish(string(topic), "x", 0) }, x.run)
		}
		x.settle()
		bounded(t, x.decoder(1))
		if x.decoder(1).templates.bytes != want*each {
			t.Errorf("%d bytes within %d, expected %d templates", x.decoder(1).templates.bytes, bodies, want)
		}
	}
}

// Optional per-flow state is kept up to its bound. Beyond that, both ends drop it and continue.
func TestExtrasAreEvicted(t *testing.T) {
	x := newExchange(t, Config{Limits: small(2)})
	d := x.decoder(0)
	send := func(ttl int) {
		b := codectest.Segment{Client: min(ttl%8, 1), Flags: 0x10}.With(254, 4, 7, 7)
		b[8] = byte(1 + ttl)
		codectest.FixIP(b)
		x.send(0, b)
		bounded(t, d)
	}
	for ttl := range 40 {
		send(ttl)
	}
	for excess := range 2 {
		send(39)
		d.extras = maxExtras(&d.limits) + excess
		x.encoder(0).extras = d.extras
		send(39)
		if (d.contexts[1].rare == nil) != (excess == 1) {
			t.Errorf("%d past the bound: %v", excess, d.contexts[1].rare)
		}
	}
	if d.contexts[0].layout != nil || d.contexts[1].layout == nil {
		t.Error("a layout goes that has its place, or one stays that has none")
	}
	send(32)
}

// A peer cannot make the list of unannounced pairs grow without bound while this end sends no frames.
func TestPairsAreBounded(t *testing.T) {
	e := newUnpaired(1, 1)
	for range maxPairs + 1 {
		e.Pair(&Flow{cid: cidAt(0)}, newFlowOf(0))
	}
	if len(e.pairs) != maxPairs {
		t.Errorf("%d pairs wait", len(e.pairs))
	}
}
