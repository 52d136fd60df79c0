package thin

import (
	"slices"
	"testing"
	"time"
)

// exchange sends a request, which the peer's host answers 20 ms after its arrival.
func (l *link) exchange() {
	l.a.write(10, true)
	for len(l.b.arrived) < len(l.a.frames) {
		l.run(ms)
	}
	l.run(20 * ms)
	l.b.write(10, false)
}

// TestRepeats checks what a loss costs after one good exchange, with a delay of 40 ms each way. The frames
// of each test are numbered from 2. A datagram counts as lost after 90 + 250 + 100 ms, and a repeat after
// 90 + 40 + 100 ms.
func TestRepeats(t *testing.T) {
	burst := func(n int) func(*link) {
		return func(l *link) {
			for range n {
				l.a.write(10, true)
			}
		}
	}
	unasked := func(l *link) {
		l.a.write(10, false)
		l.a.write(10, false)
	}
	delayed := func(d Datagram) []time.Duration {
		if d.Flags&flagRepeat != 0 {
			return []time.Duration{0}
		}
		return []time.Duration{380 * ms}
	}
	twice := func(Datagram) []time.Duration { return []time.Duration{0, time.Second} }
	for name, test := range map[string]struct {
		fromA, fromB func(Datagram) []time.Duration
		play         func(*link)
		atB, atA     time.Duration // These are the times in milliseconds at which frame 2 arrives.
		datagrams    int           // datagrams is not checked if the stream is used.
		stream       bool
	}{
		"the network duplicates":        {twice, twice, (*link).exchange, 40, 100, 2, false},
		"the request is lost":           {loseOnce(2), lose(), (*link).exchange, 480, 540, 3, false},
		"the reply is lost":             {lose(), loseOnce(2), (*link).exchange, 40, 520, 4, false},
		"the reply crosses the repeat":  {delayed, lose(), (*link).exchange, 420, 480, 3, false},
		"the request is lost twice":     {lose(2), lose(), (*link).exchange, 710, 770, 0, true},
		"the reply is lost twice":       {lose(), lose(2), (*link).exchange, 40, 750, 0, true},
		"both are lost":                 {loseOnce(2), loseOnce(2), (*link).exchange, 480, 750, 0, true},
		"a gap":                         {loseOnce(2), lose(), unasked, 132, 212, 5, true},
		"a gap, and the repeat is lost": {lose(2), lose(), unasked, 362, 442, 0, true},
		"as many as are repeated":       {loseOnce(2, 3, 4, 5), lose(), burst(maxRepeats), 480, 560, 9, false},
		"one more":                      {loseOnce(2, 3, 4, 5, 6), lose(), burst(maxRepeats + 1), 480, 1020, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLink(t, 40*ms, Config{})
			l.exchange()
			l.run(time.Minute)
			began, before := l.now, l.a.datagrams+l.b.datagrams
			l.a.fate, l.b.fate = test.fromA, test.fromB
			test.play(l)
			l.run(time.Hour)
			if atB, atA := l.b.arrived[1]-began, l.a.arrived[1]-began; atB != test.atB*ms || atA != test.atA*ms {
				t.Errorf("frame 2 arrives after %v and %v, want %d and %d ms", atB, atA, test.atB, test.atA)
			}
			if n := l.a.datagrams + l.b.datagrams - before; test.datagrams > 0 && n != test.datagrams {
				t.Errorf("%d datagrams, want %d", n, test.datagrams)
			}
			if writes := l.a.writes + l.b.writes; (writes > 0) != test.stream {
				t.Errorf("%d writes to the stream", writes)
			}
		})
	}
}

// Repeats would delay the repair on a path that drops all datagrams, and would hide from the transport that
// the round trip has grown.
func TestPathInDoubtGetsNoRepeats(t *testing.T) {
	l := newLink(t, 40*ms, Config{})
	var streamed []bool
	for _, lost := range []bool{true, false, true, false, true, true, true} {
		before := l.a.writes
		if lost {
			l.a.fate = loseOnce(l.a.written + 1)
		}
		l.exchange()
		l.run(time.Minute)
		streamed = append(streamed, l.a.writes > before)
	}
	if want := []bool{true, false, false, false, false, true, true}; !slices.Equal(streamed, want) {
		t.Errorf("the exchanges use the stream: %v, want %v", streamed, want)
	}
}

func TestRepeatsCountTowardsTheRate(t *testing.T) {
	for size, wantStream := range map[int]bool{10: false, MaxPayload: true} {
		l := newLink(t, 40*ms, Config{MaxRate: func() int { return 100 }})
		l.exchange()
		l.run(time.Minute)
		l.a.fate = loseOnce(2)
		isDatagram := l.a.write(size, true)
		l.run(time.Second)
		if !isDatagram || (l.a.writes > 0) != wantStream {
			t.Errorf("%d bytes: datagram %v, %d writes to the stream", size, isDatagram, l.a.writes)
		}
	}
}
