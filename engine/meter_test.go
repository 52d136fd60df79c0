package engine

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/tunnel"
)

// What a peer gets onto the LAN is a burst and then its rate, in packets and in bytes,
// and is no other peer's loss.
func TestRate(t *testing.T) {
	for name, rate := range map[string]Rate{"packets": {Packets: 1000}, "bytes": {Bytes: 28_000}} {
		synctest.Test(t, func(t *testing.T) {
			g, out := hub(t, map[string]string{"a": "10.1.0.0/16", "b": "10.3.0.0/16"})
			for _, p := range g.peers {
				if err := p.bound(&Peer{Rate: rate}, Rate{Packets: 5000, Burst: Duration{time.Second, true}}); err != nil {
					t.Fatal(err)
				}
			}
			send := func(peer string, class tunnel.Class, n, want int) {
				t.Helper()
				p := g.peers[peer]
				out.packets = nil
				g.deliver(p, class, slices.Repeat([][]byte{datagram(map[string]string{"a": "10.1.0.7", "b": "10.3.0.7"}[peer], "10.2.0.10")}, n))
				if refused := p.refused.rate.Swap(0); len(out.packets) != want || refused != uint64(n-want) {
					t.Errorf("%s: %d of %d pass and %d are refused, want %d to pass", name, len(out.packets), n, refused, want)
				}
			}
			send("a", tunnel.ClassMessages, 1000, 1000)
			send("a", tunnel.ClassMessages, 1, 0)
			send("b", tunnel.ClassMessages, 409_500, 1000)
			time.Sleep(100 * time.Millisecond)
			send("a", tunnel.ClassBulk, 1, 0)
			send("a", tunnel.ClassMessages, 101, 100)
			time.Sleep(time.Hour)
			send("a", tunnel.ClassBulk, 8192, 500)
			send("a", tunnel.ClassMessages, 8192, 500)
		})
	}
}

func TestPacketLongerThanABurstPasses(t *testing.T) {
	m := meter{rate: config.PeerRate(&Config{}, &Peer{Rate: Rate{Bytes: 1000}})}
	long := slices.Repeat([][]byte{make([]byte, 1500)}, 2)
	for _, tt := range []struct {
		at   time.Duration
		want int
	}{{0, 1}, {time.Second, 0}, {time.Second + 1, 1}} {
		if got := m.admit(tt.at, tunnel.ClassMessages, long); got != tt.want {
			t.Errorf("at %v: %d pass, want %d", tt.at, got, tt.want)
		}
	}
}

func TestShareOfTheProcessor(t *testing.T) {
	m := meter{rate: config.PeerRate(&Config{}, &Peer{Rate: Rate{Processor: 0.25}})}
	var now time.Duration
	const frame, frames = 20 * time.Millisecond, 1000
	for range frames {
		now += m.rest(now, tunnel.ClassMessages)
		m.worked(now, now+frame)
		now += frame
	}
	if share := float64(frames*frame) / float64(now); share < 0.25 || share > 0.255 || m.throttled() != now-frames*frame {
		t.Errorf("%.3f of a core; waited for %v", share, m.throttled())
	}
	m.worked(now, now+time.Minute)
	if wait := m.rest(now+time.Minute, tunnel.ClassMessages); wait != 0 {
		t.Errorf("a process that stood still in a frame waits for %v", wait)
	}
}

// The time of a frame counts, and the next one waits and is not lost.
func TestFramesWaitForTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBenchWith(t, func(i int, l *laneRunner) {
			if i == 1 { // each look at the clock takes 10 ms, which is a second's share
				l.meter.set(config.PeerRate(&Config{}, &Peer{Rate: Rate{Processor: config.MinProcessor}}))
				clock := l.clock
				var looks atomic.Int64
				l.clock = func() time.Duration { return clock() + time.Duration(looks.Add(1))*10*time.Millisecond }
			}
		}, wirePair(time.Millisecond, 1<<20))
		defer b.stop()
		for _, text := range []string{"one", "two"} {
			b.send(0, text)
			time.Sleep(50 * time.Millisecond)
		}
		if got := b.received(1); len(got) != 1 {
			t.Errorf("at once: %q", got)
		}
		time.Sleep(time.Second)
		if got := b.received(1); len(got) != 2 {
			t.Errorf("in the end: %q", got)
		}
	})
}

// A peer that has the port to itself has long turns.
func TestTurnsAreShortWhileShared(t *testing.T) {
	var at turns
	a, b := &peer{}, &peer{}
	got := [...]int{at.length(0, a), at.length(1, a), at.length(2, b), at.length(time.Second+1, b), at.length(time.Second+2, b)}
	if got != [...]int{turn, turn, sharedTurn, sharedTurn, turn} {
		t.Error(got)
	}
}
