package limit

import (
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/limit/tablesize"
)

// connect admits a site that holds some bytes beyond a light one. It returns nil if there is no room.
func connect(t *testing.T, l *ProcessBudget, extra func(*Budget) int) *Budget {
	return connectWith(l, extra, func(_ *Budget, err error) { t.Error(err) })
}

// connectWith is like connect for a site whose epoch may end.
func connectWith(l *ProcessBudget, extra func(*Budget) int, ended func(*Budget, error)) *Budget {
	b := l.NewBudget()
	if !b.Admit() {
		return nil
	}
	b.Begin(0, func(err error) { ended(b, err) })
	b.Hold(0, aggregate.Memory{Sent: reservedBytes - transportBytes + extra(b)})
	return b
}

// greedy takes all the memory that is offered, and never gives anything back.
func greedy(b *Budget) int { return 2 * b.Spare() }

// After a restart, the first sites to come back must not borrow the places of the last.
func TestLoansLeaveRoomForConfiguredPeers(t *testing.T) {
	for limit, room := range map[int64]int{25 << 20: 55, 1000 << 20: 2200} {
		for _, peers := range []int{1, room / 2, room * 19 / 20, room - 1, room, room + 1, 2 * room} {
			l := &ProcessBudget{limit: limit}
			l.SetPeers(peers)
			admitted := 0
			for admitted < peers && connect(t, l, greedy) != nil {
				admitted++
			}
			if admitted != min(peers, room) || (l.lent > 0) != (peers < room) {
				t.Errorf("with room for %d, %d of %d sites are admitted and have borrowed %d bytes", room, admitted, peers, l.lent)
			}
		}
	}
}

// Nor must they borrow the memory for the devices of the last.
func TestLoansLeaveRoomForConnections(t *testing.T) {
	const limit, connections = 1 << 30 / 10 * 9, 16 * 96 << 10
	admit := func(peers int, extra func(*Budget) int) (admitted int, lent int64) {
		l := &ProcessBudget{limit: limit}
		l.SetPeers(peers)
		for admitted < peers && connect(t, l, extra) != nil && l.Connections().Reserve(connections) {
			admitted++
		}
		return admitted, l.lent
	}
	room, _ := admit(1000, func(*Budget) int { return 0 })
	// The first few sites still borrow, because each newcomer lowers the average until its devices have connected.
	peers := room * 19 / 20
	if admitted, _ := admit(peers, greedy); admitted != peers {
		t.Errorf("%d of %d sites are admitted", admitted, peers)
	}
	if _, lent := admit(room/2, greedy); lent <= maxLoan {
		t.Errorf("a half-empty hub has lent only %d bytes", lent)
	}
}

func TestLoansLeaveRoomForAddedPeers(t *testing.T) {
	l := &ProcessBudget{limit: 1 << 30}
	// Only a full hub may end an epoch, and only to take a loan back.
	ended := func(b *Budget, err error) {
		if err != ErrReclaimed || b.loan() == 0 || !l.isFull() {
			t.Error(err)
		}
	}
	first := connectWith(l, greedy, ended)
	if got := first.Spare(); got != tablesize.DefaultModel {
		t.Errorf("a lone site may have %d bytes, want %d", got, tablesize.DefaultModel)
	}
	for peers := 2; connectWith(l, greedy, ended) != nil; peers++ {
		if l.lent > l.limit/poolShare {
			t.Fatalf("%d sites have borrowed %d bytes", peers, l.lent)
		}
		l.SetPeers(peers + 1)
	}
	if l.admitted < 1200 || l.lent > l.limit/poolShare || first.Spare() != 0 {
		t.Errorf("%d sites have borrowed %d bytes, and %d are to spare", l.admitted, l.lent, first.Spare())
	}
}

func TestOnePeerCannotEmptyThePool(t *testing.T) {
	l := &ProcessBudget{limit: 1 << 30}
	light := connect(t, l, func(*Budget) int { return 0 })
	heavy := connect(t, l, func(*Budget) int { return 2 * tablesize.DefaultBudget })
	if light.Spare() != tablesize.DefaultModel || heavy.Spare() != tablesize.DefaultModel {
		t.Errorf("the light peer may have %d bytes and the heavy one %d", light.Spare(), heavy.Spare())
	}
	l.SetLimit(2*l.committed - 2)
	if light.Spare() != 0 {
		t.Error("memory is to spare although half of it is in use")
	}
	heavy.Finish(0, aggregate.Memory{})
	if l.lent != 0 {
		t.Errorf("%d bytes are still lent", l.lent)
	}
}
