package estimate

import (
	"testing"
	"time"
)

func TestWritesWithinARoundTripShareSegments(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		writes, size int
		gap, rtt     time.Duration
		packets      int // packets counts the segments and their ACKs.
	}{
		"two writes":          {2, 50, 0, 100 * ms, 2 + 2},
		"one full segment":    {3, 724, 0, 100 * ms, 2 + 2},
		"more than a segment": {3, 725, 0, 100 * ms, 3 + 2},
		"burst":               {40, 100, ms, 100 * ms, 4 + 3},
		"one per round trip":  {40, 50, 100 * ms, 100 * ms, 40 + 40},
		"satellite":           {60, 50, 100 * ms, 600 * ms, 11 + 11},
	} {
		p := newPair()
		p.client.Take()
		for range test.writes {
			p.client.Sent(p.now, Write{Len: test.size, RTT: test.rtt})
			p.now += test.gap
		}
		if got := p.client.Take().Sum(); got != uint64(test.packets*TCPHeaders) {
			t.Errorf("%s: counted %d packets, want %d", name, got/TCPHeaders, test.packets)
		}
	}
}

// A meter publishes 40 topics at once. Without sheaf, the first has a segment of its own, and the others fill two.
func TestBothEndsCountAMetersBursts(t *testing.T) {
	const bursts, topics, size, packets = 20, 40, 45, 3 + 2
	for _, record := range []int{0, tls13Record} {
		for _, perFrame := range []int{topics, topics / 5} {
			p := newPair()
			p.client.record = record
			for range bursts {
				p.now += 3 * time.Second
				for i := range topics {
					p.client.Sent(p.now, Write{Len: size, RTT: 600 * time.Millisecond, Joined: i%perFrame > 0})
					if (i+1)%perFrame == 0 {
						p.frame(&p.client, &p.broker, perFrame*size)
					}
				}
			}
			const payload = bursts * topics * size
			want := float64(payload + bursts*(packets*TCPHeaders+topics*record))
			for end, tally := range map[string]*Tally{"site": &p.site, "hub": &p.hub} {
				if got := float64(payload + tally.Bytes().Sum()); got < 0.9*want || got > 1.1*want {
					t.Errorf("%d bytes of TLS, %d writes in a frame: the %s counts %.0f, want %.0f", record, perFrame, end, got, want)
				}
			}
		}
	}
}
