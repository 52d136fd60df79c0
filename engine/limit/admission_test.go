package limit

import (
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/limit/tablesize"
	"sheaf/tunnel"
)

func TestNewcomersDisturbNobody(t *testing.T) {
	l := &ProcessBudget{limit: 16 * reservedBytes}
	var sites []*Budget
	for i := range 12 {
		b := l.NewBudget()
		sites = append(sites, b)
		if b.Admit() != (i < 11) {
			t.Fatalf("wrong verdict on site %d", i)
		}
	}
	for _, b := range sites[:11] {
		b.Begin(0, func(err error) { t.Error(err) })
		b.Hold(0, aggregate.Memory{Sent: reservedBytes - transportBytes})
	}
	leaver, newcomer := sites[0], sites[11]
	leaver.Finish(0, aggregate.Memory{})
	if !leaver.Admit() {
		t.Error("a site cannot reconnect")
	}
	l.Expire(0)
	l.Expire(reservationTime - 1)
	if newcomer.Admit() {
		t.Error("the reservation ended early")
	}
	l.Expire(reservationTime)
	if !newcomer.Admit() || leaver.Admit() {
		t.Error("the newcomer did not get the only free place")
	}
	if !(&ProcessBudget{limit: 1}).NewBudget().Admit() {
		t.Error("the only peer is refused")
	}
}

// Peers that fill whatever tables they are given must not be shed without end.
func TestSheddingConverges(t *testing.T) {
	l := &ProcessBudget{limit: 32 << 20}
	var sites, waiting []*Budget
	for b := l.NewBudget(); b.Admit(); b = l.NewBudget() {
		sites, waiting = append(sites, b), append(waiting, b)
	}
	for epochs := 0; len(waiting) > 0; epochs, waiting = epochs+1, waiting[1:] {
		// The first epoch that ends keeps the size of the tables.
		if epochs > len(sites)*(maxShrinks+2) {
			t.Fatalf("%d sites still wait after %d epochs", len(waiting), epochs)
		}
		b := waiting[0]
		b.Finish(0, aggregate.Memory{})
		limits := b.Limits(tunnel.ClassMessages)
		b.Begin(0, func(error) { waiting = append(waiting, b) })
		b.Hold(0, aggregate.Memory{Sent: int(limits.Model + limits.History + limits.Bodies)})
	}
	l.SetLimit(1 << 30)
	if sites[0].Limits(tunnel.ClassMessages) != tablesize.Limits(0, tunnel.ClassMessages) {
		t.Error("the tables stay small although there is room")
	}
}
