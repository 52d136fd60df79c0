package engine

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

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

// A peer that has the port to itself has long turns.
func TestTurnsAreShortWhileShared(t *testing.T) {
	var at turns
	a, b := &peer{}, &peer{}
	got := [...]int{at.length(0, a), at.length(1, a), at.length(2, b), at.length(time.Second+1, b), at.length(time.Second+2, b)}
	if got != [...]int{turn, turn, sharedTurn, sharedTurn, turn} {
		t.Error(got)
	}
}
