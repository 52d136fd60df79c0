package stream

import (
	"slices"
	"testing"
	"time"
)

func TestHeld(t *testing.T) {
	const burst = 5 * ms
	type write struct {
		size int
		wait time.Duration
	}
	held, urgent := write{MaxSegment, burst + 1}, write{MaxSegment, 0}

	for _, test := range []struct {
		name   string
		writes []write
		want   []bool // want has the result for frames of one segment.
	}{
		{"held bytes", []write{held, held}, []bool{true, true}},
		{"bytes that wait for a burst", []write{{10, burst}}, []bool{false}},
		{"an urgent message behind held ones", []write{held, urgent}, []bool{true, false}},
		{"an urgent message that ends a segment", []write{{MaxSegment - 1, time.Second}, {1, 0}}, []bool{false}},
		{"an urgent message that begins a segment", []write{{1, 0}, held}, []bool{false, true}},
		{"an urgent message between held ones", []write{held, urgent, held}, []bool{true, false, false}},
	} {
		p := newPair(t)
		client, _ := p.connect(1)
		for round := range 2 { // The first round must leave nothing behind.
			for _, w := range test.writes {
				client.Write(p.now, make([]byte, w.size), Delivery{Wait: w.wait, Kind: OneWay})
			}

			var got []bool
			for client.Unsent() > 0 {
				p.site.Next(nil, p.now, 1, false)
				unsent, onlyHeld := p.site.Held()
				if unsent != client.Unsent() {
					t.Errorf("%s: Held returns %d unsent bytes, want %d", test.name, unsent, client.Unsent())
				}
				got = append(got, onlyHeld)
				p.site.Flushed(p.now, 1, 100, false)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("%s, round %d: the results are %v, want %v", test.name, round+1, got, test.want)
			}
		}
	}
}

func TestSegmentWithoutBytesIsNotHeld(t *testing.T) {
	p := newPair(t)
	client, _ := p.connect(1)
	client.Write(p.now, []byte("held"), Delivery{Wait: time.Second, Kind: OneWay})
	client.Reset(p.now, prompt)

	for i, want := range []bool{true, false} {
		p.site.Next(nil, p.now, 1, false)
		if _, got := p.site.Held(); got != want {
			t.Errorf("after segment %d, Held reports %t, want %t", i+1, got, want)
		}
	}
}
