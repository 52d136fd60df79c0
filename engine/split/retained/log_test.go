package retained

import (
	"slices"
	"testing"
	"time"
)

// message returns a message of one byte at an offset of a connection.
func message(conn int, topic Topic, at int64, arrivedAt time.Duration) Message[int] {
	return Message[int]{Conn: conn, Topic: topic, Start: at, End: at + 1, ArrivedAt: arrivedAt}
}

// wantBlocked checks which of the connections 0 to 9 must wait.
func wantBlocked(t *testing.T, l *Log[int], want ...int) {
	t.Helper()
	var got []int
	for conn := range 10 {
		if m, _ := l.Blocked(conn); m != nil {
			got = append(got, conn)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the connections %v wait, want %v", got, want)
	}
}

func TestOnlyAnotherConnectionOnTheSameTopicWaits(t *testing.T) {
	var woken []int
	l := Log[int]{Wake: func(conn int) { woken = append(woken, conn) }}
	l.Add(message(0, 1, 0, 1))
	l.Add(message(0, 1, 1, 2))
	l.Add(message(1, 2, 0, 3))
	wantBlocked(t, &l)

	l.Add(message(2, 1, 0, 4))
	wantBlocked(t, &l, 2)
	if !l.IsAwaited(0, 1) || l.IsAwaited(0, 0) || l.IsAwaited(1, 1) || !slices.Contains(woken, 0) {
		t.Errorf("only the first connection's messages should be awaited; woken: %v", woken)
	}

	l.Pass(0, 1)
	wantBlocked(t, &l, 2)
	woken = nil
	l.Pass(0, 2)
	wantBlocked(t, &l)
	if !slices.Equal(woken, []int{2}) || l.conflicts != 0 {
		t.Errorf("woken %v with %d conflicts, want [2] and none", woken, l.conflicts)
	}
}

func TestArrivalDecidesTheOrder(t *testing.T) {
	var l Log[int]
	l.Add(message(0, 1, 0, 2))
	l.Add(message(1, 1, 0, 1))
	wantBlocked(t, &l, 0)
	l.Expire(1)
	wantBlocked(t, &l)
}

func TestOnlyTheNewestMessagesWait(t *testing.T) {
	var l Log[int]
	for conn := range MaxOrdered + 1 {
		l.Add(message(conn, 1, 0, time.Duration(conn)))
	}
	wantBlocked(t, &l, 1, 2, 3, 4)
	l.Add(message(5, 1, 0, 5))
	wantBlocked(t, &l, 2, 3, 4, 5)
	for conn, want := range []bool{true, true, false, false, false, false, false} {
		if got := l.Pass(conn, 1); got != want {
			t.Errorf("the message of connection %d is superseded: %v, want %v", conn, got, want)
		}
	}
}

func TestFullLogForgetsItsOldestMessages(t *testing.T) {
	var l Log[int]
	l.Add(message(0, 0, 0, 0))
	l.Add(message(1, 0, 0, 0))
	for i := range maxMessages - 2 {
		l.Add(message(2, 1, int64(i), 0))
	}
	wantBlocked(t, &l, 1)
	l.Add(message(3, 1, 0, 0))
	wantBlocked(t, &l, 3)
	if want := maxMessages*3/4 + 1; l.Len() != want {
		t.Errorf("the log has %d messages, want %d", l.Len(), want)
	}
}
