package ways

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"sheaf/internal/base/carryover"
)

func TestRestoredLedgerEqualsTheSavedOne(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l := Ledger{Policy: Hub}
	l.Hurry(sec)
	for now := minute; now < 3*hour; now += time.Duration(random.IntN(20)) * sec {
		client := Client{Address: address(random.IntN(3)), Program: Program(random.IntN(3))}
		a := l.Choose(now, client)
		l.Report(now, a, a.Way, Outcome(random.IntN(int(Used)+1)))
		switch random.IntN(20) {
		case 0:
			l.NotePathFailure(now, client.Address, now)
		case 1:
			l.Return(now, client)
		}

		restored := Ledger{Policy: Hub}
		restored.Restore(new(l.Save()))
		if l.breakers.count > 0 && !reflect.DeepEqual(restored, l) {
			t.Fatalf("after %v, the restored ledger is %+v, want %+v", now, restored.Save(), l.Save())
		}
		if got := RestoreAttempt(new(a.Save())); got != a {
			t.Fatalf("the restored attempt is %+v, want %+v", got, a)
		}
	}
}

func TestRestoredLedgerKeepsItsBounds(t *testing.T) {
	var saved carryover.Ledger
	for i := range MaxDevices + 1 {
		saved.Breakers = append(saved.Breakers, carryover.Breaker{Client: clientAt(i).save(), Pause: len(pauses)})
	}
	l := Ledger{Policy: Site}
	l.Restore(&saved)
	if devices, trials := len(l.breakers.byAddress), l.Trials(clientAt(0)); devices != MaxDevices || trials != len(pauses)-1 {
		t.Errorf("the ledger has %d devices, and one has %d trials; want %d and %d", devices, trials, MaxDevices, len(pauses)-1)
	}
}
