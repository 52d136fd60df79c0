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
				s.Write(p.now, []byte("reading"), Delivery{Wait: tt.wait, Kind: Request})
			}
			got = append(got, p.site.Deadline()-start)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the frames were due after %v, want %v", tt.name, got, tt.want)
		}

		p.run(2 * second)
		streams[0].Write(p.now, []byte("reading"), Delivery{Wait: second, Kind: OneWay})
		if p.site.Deadline() != p.now+second {
			t.Errorf("%s: an earlier burst ends a window", tt.name)
		}
	}
}

func TestWaitEndsWithTheLastReply(t *testing.T) {
	p := newPair(t)
	var clients, servers [3]*Stream
	for i := range clients {
		clients[i], servers[i] = p.connect(1 + uint16(i))
		servers[i].Write(p.now, []byte("CONNACK"), prompt)
	}
	// exchange sends a frame with requests, and returns how long the hub would wait after each write.
	exchange := func(requests, writes int) (waits []time.Duration) {
		p.run(time.Second)
		for _, s := range clients[:requests] {
			s.Write(p.now, []byte("PUBLISH"), Delivery{Wait: maxBrief, Kind: Request})
		}
		p.pass(p.site)
		for _, s := range servers[:writes] {
			s.Write(p.now, []byte("PUBACK"), Delivery{Wait: maxBrief, Kind: Reply})
			waits = append(waits, p.hub.Deadline()-p.now)
		}
		return waits
	}
	for _, step := range []struct {
		name             string
		after            int // after is the number of ordinary exchanges that come first.
		requests, writes int
		want             []time.Duration
	}{
		{"one match too few", minMatches - 1, 2, 2, []time.Duration{maxBrief, quietTime}},
		{"enough matches", 0, 2, 2, []time.Duration{maxBrief, 0}},
		{"more requests", 0, 3, 3, []time.Duration{maxBrief, maxBrief, 0}},
		{"fewer requests", 0, 1, 1, []time.Duration{0}},
		{"a reply is missing", 0, 3, 2, []time.Duration{maxBrief, maxBrief}},
		{"after a missing reply", 0, 2, 2, []time.Duration{maxBrief, quietTime}},
		{"a write follows the replies", minMatches, 1, 2, []time.Duration{0, quietTime}},
		{"after such a write", 0, 1, 2, []time.Duration{maxBrief, quietTime}},
		{"no request", minMatches, 0, 2, []time.Duration{maxBrief, quietTime}},
	} {
		for range step.after {
			exchange(2, 2)
		}
		if got := exchange(step.requests, step.writes); !slices.Equal(got, step.want) {
			t.Errorf("%s: the waits were %v, want %v", step.name, got, step.want)
		}
	}
}
