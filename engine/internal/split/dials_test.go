package split

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func joinMany(q *dialQueue, p *Peer, n int) (turns []*turn) {
	for range n {
		turns = append(turns, q.join(broker, p))
	}
	return turns
}

// countBegun returns how many turns have begun, and fails if one has overtaken another.
func countBegun(t *testing.T, turns []*turn) int {
	t.Helper()
	synctest.Wait()
	hasBegun := func(turn *turn) bool {
		select {
		case <-turn.begun:
			return true
		default:
			return false
		}
	}
	n := 0
	for n < len(turns) && hasBegun(turns[n]) {
		n++
	}
	if slices.ContainsFunc(turns[n:], hasBegun) {
		t.Errorf("a later dial has overtaken dial %d", n)
	}
	return n
}

func TestPeersTakeTurnsToDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q dialQueue
		var peers [4][]*turn
		want := func(when string, counts ...int) {
			t.Helper()
			for i, turns := range peers {
				if got := countBegun(t, turns); got != counts[i] {
					t.Errorf("%s: peer %d has had %d turns, want %d", when, i, got, counts[i])
				}
			}
		}
		for i := range peers {
			peers[i] = joinMany(&q, new(Peer), 100)
		}
		const most = maxTurnsOfPeer
		want("at first", most, maxTurns-most, 0, 0)
		if countBegun(t, []*turn{q.join(netip.AddrPortFrom(broker.Addr(), 4222), new(Peer))}) != 1 {
			t.Error("a dial to another server waits")
		}
		for _, turn := range peers[0][:6] {
			turn.end()
			turn.end()
		}
		want("after six answers", most+2, most, 2, 2)
		peers[1][0].connected()
		time.Sleep(acceptTime)
		want("after a handshake without an answer", most+2, most, 3, 2)
		for _, turn := range peers[3][2:] {
			turn.end()
		}
		time.Sleep(10 * synTime)
		want("when the server ignores all SYNs", 100, 100, 100, 2)
		if len(q.servers) > 0 {
			t.Errorf("%d servers are left in the queue", len(q.servers))
		}
	})
}
