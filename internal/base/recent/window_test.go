package recent

import (
	"testing"
	"time"
)

func sample(w *Window, now time.Duration, total uint64) uint64 {
	return w.Sample(now, func() Counts { return Counts{Spoofed: total} })[Spoofed]
}

func TestGrowthExpiresAndReturns(t *testing.T) {
	var w Window
	for _, c := range []struct {
		at          time.Duration
		total, want uint64
	}{
		{0, 0, 0},
		{0, 2, 2},
		{time.Second, 3, 3},
		{stepLength, 7, 7},
		{time.Second + Period - 1, 7, 7},
		{time.Second + Period, 7, 4},
		{stepLength + Period, 7, 0},
		{time.Hour, 5, 0},
		{time.Hour, 6, 1},
	} {
		if got := sample(&w, c.at, c.total); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestStepsAreBounded(t *testing.T) {
	var w Window
	for second := range uint64(3600) {
		growth := sample(&w, time.Duration(second)*time.Second, second)
		if steps := len(w.counters[0].steps); steps > 6 || growth > 360 || growth < min(second, 300) {
			t.Fatalf("a growth of %d in %d steps after %d s", growth, steps, second)
		}
	}
}

func TestUnreadCounterIsStillReported(t *testing.T) {
	var w Window
	sample(&w, 0, 2)
	growth := w.Sample(Period, func() Counts { return nil })
	if growth.Has(Spoofed, 2) || !growth.Has(Malformed, 2) {
		t.Errorf("got %v, want no growth of one counter and nothing on the other", growth)
	}
}

// The hints divide one counter by another, so a part must not outlast its whole.
func TestPartNeverExceedsItsWhole(t *testing.T) {
	var w Window
	var part, whole uint64
	bursts := map[time.Duration]uint64{40 * time.Second: 300_000, 85 * time.Second: 100}
	for now := time.Duration(0); now < 2*Period; now += 5 * time.Second {
		part += bursts[now]
		whole += bursts[now] + 850

		growth := w.Sample(now, func() Counts { return Counts{OpaqueBytes: part, MessageBytes: whole} })
		if growth[OpaqueBytes] > growth[MessageBytes] {
			t.Fatalf("after %v: %v", now, growth)
		}
	}
}
