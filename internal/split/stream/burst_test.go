package stream

import (
	"slices"
	"testing"
	"time"
)

func TestWaitEndsWhenNoWriteIsExpected(t *testing.T) {
	const second = time.Second
	for _, tt := range []struct {
		name        string
		burst, wait time.Duration
		streams     int // Each round has one write of each stream, 100 µs apart.
		want        []time.Duration
	}{
		{"lone message", maxBrief, maxBrief, 1, []time.Duration{5 * ms, 5 * ms, 0, 0}},
		{"fan-out", maxBrief, maxBrief, 11, []time.Duration{5 * ms, 5 * ms, ms + quietTime, ms + quietTime}},
		{"longer burst", maxBrief + ms, maxBrief + ms, 1, []time.Duration{6 * ms, 6 * ms, 6 * ms, 6 * ms}},
		{"window", maxBrief, second, 1, []time.Duration{second, second, second, second}},
	} {
		p := newPair(t)
		p.site.SetBurst(tt.burst)
		var streams []*Stream
		for port := range uint16(tt.streams) {
			s, _ := p.connect(1 + port)
			streams = append(streams, s)
		}
		var got []time.Duration
		for range tt.want {
			p.run(2 * second)
			start := p.now
			for i, s := range streams {
				p.now = start + time.Duration(i)*100*time.Microsecond
				if p.site.Deadline() <= p.now {
					t.Errorf("%s: the frame is due before write %d", tt.name, i)
				}
				s.Write(p.now, []byte("reading"), Delivery{tt.wait, Request})
			}
			got = append(got, p.site.Deadline()-start)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the frames were due after %v, want %v", tt.name, got, tt.want)
		}

		p.run(2 * second)
		streams[0].Write(p.now, []byte("reading"), Delivery{second, OneWay})
		if p.site.Deadline() != p.now+second {
			t.Errorf("%s: an earlier burst ends a window", tt.name)
		}
	}
}
