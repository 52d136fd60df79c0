package stream

import (
	"testing"
	"time"
)

func TestWriteLogKeepsTheMeanPastItsBound(t *testing.T) {
	for _, n := range []int{maxWriteGroups, maxWriteGroups + 1, 10 * maxWriteGroups} {
		var l writeLog
		var want, got time.Duration
		for i := range time.Duration(n) {
			l.add(i * time.Millisecond)
			want += i * time.Millisecond
		}

		count := 0
		for _, g := range l.groups {
			count += g.Count
			got += g.At * time.Duration(g.Count)
		}
		if len(l.groups) != maxWriteGroups || count != n || got != want {
			t.Errorf("%d groups have %d of %d writes, and a sum of %v, want %v", len(l.groups), count, n, got, want)
		}
	}
}
