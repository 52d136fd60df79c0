package split

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func joinMany(q *dialQueue, p *Peer, n int) (slots []*dialSlot) {
	for range n {
		slots = append(slots, q.join(broker, p))
	}
	return slots
}

// countBegun returns how many slots have begun, and fails if one has overtaken another.
func countBegun(t *testing.T, slots []*dialSlot) int {
	t.Helper()
	synctest.Wait()
	hasBegun := func(slot *dialSlot) bool {
		select {
		case <-slot.begun:
			return true
		default:
			return false
		}
	}
	n := 0
	for n < len(slots) && hasBegun(slots[n]) {
		n++
	}
	if slices.ContainsFunc(slots[n:], hasBegun) {
		t.Errorf("a later dial has overtaken dial %d", n)
	}
	return n
}

func TestPeersShareDialSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q dialQueue
		var peers [4][]*dialSlot
		want := func(when string, counts ...int) {
			t.Helper()
			for i, slots := range peers {
				if got := countBegun(t, slots); got != counts[i] {
					t.Errorf("%s: peer %d has had %d slots, want %d", when, i, got, counts[i])
				}
			}
		}
		for i := range peers {
			peers[i] = joinMany(&q, new(Peer), 100)
		}
		const most = maxDialsOfPeer
		want("at first", most, maxDials-most, 0, 0)
		if countBegun(t, []*dialSlot{q.join(netip.AddrPortFrom(broker.Addr(), 4222), new(Peer))}) != 1 {
			t.Error("a dial to another server waits")
		}
		for _, slot := range peers[0][:6] {
			slot.end()
			slot.end()
		}
		want("after six answers", most+2, most, 2, 2)
		peers[1][0].connected()
		time.Sleep(acceptTime)
		want("after a handshake without an answer", most+2, most, 3, 2)
		for _, slot := range peers[3][2:] {
			slot.end()
		}
		time.Sleep(10 * synTime)
		want("when the server ignores all SYNs", 100, 100, 100, 2)
		if len(q.servers) > 0 {
			t.Errorf("%d servers are left in the queue", len(q.servers))
		}
	})
}
