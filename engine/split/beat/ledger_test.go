package beat

import (
	"fmt"
	"testing"
)

func TestLedgerMatchesAnswersInOrder(t *testing.T) {
	var l ledger
	l.add("", true)
	l.add("", true)
	l.add("", false)
	for i, want := range []bool{true, true, false, false} {
		if got, _ := l.settle(""); got != want {
			t.Errorf("answer %d belongs to the gateway: %v, want %v", i, got, want)
		}
	}
}

func TestLedgerSettlesTheEarliestPingThatFits(t *testing.T) {
	var l ledger
	for _, token := range []string{"a", "b", "a"} {
		l.add(token, false)
	}
	for i, token := range []string{"unasked", "a", "a"} {
		l.settle(token)
		if got, want := l.hasHosts(), i < 2; got != want {
			t.Errorf("after answer %d, a ping is open: %v, want %v", i, got, want)
		}
	}
}

func TestFullLedgerNeverCountsAsEmpty(t *testing.T) {
	for _, pings := range []int{maxRuns, maxRuns + 1} {
		var l ledger
		for i := range pings {
			l.add(fmt.Sprint(i), false)
		}
		runs := len(l.runs)
		for i := range pings {
			l.settle(fmt.Sprint(i))
		}
		if got, want := l.hasHosts(), pings > maxRuns; got != want || runs > maxRuns {
			t.Errorf("%d pings took %d runs, and one may be open: %v, want at most %d and %v", pings, runs, got, maxRuns, want)
		}
	}
}
