package carryover

import (
	"testing"
	"time"
)

func TestMomentsKeepTheirAge(t *testing.T) {
	for _, c := range []struct{ reading, want time.Duration }{
		{0, 0},
		{time.Hour, time.Second},
		{time.Hour + 1, time.Second + 1},
		{time.Hour - time.Minute, -59 * time.Second},
		{time.Hour - time.Second, -1}, // Zero would mean "not yet".
	} {
		if got := MomentOf(time.Hour, c.reading).Reading(time.Second); got != c.want {
			t.Errorf("%v, saved at 1h and restored at 1s, is %v, want %v", c.reading, got, c.want)
		}
	}
}

func TestChains(t *testing.T) {
	for _, c := range []struct {
		next []Ref
		want bool
	}{
		{[]Ref{0, 1, 1, 3}, true},
		{[]Ref{2, 3, 0}, true},
		{[]Ref{1}, false},
		{[]Ref{0, 3, 4, 3}, false},
		{[]Ref{3, 0}, false},
		{[]Ref{-1}, false},
	} {
		var l Link
		for _, next := range c.next {
			l.Streams = append(l.Streams, Stream{Leader: next})
		}
		if got := l.HasChains(func(s *Stream) Ref { return s.Leader }); got != c.want {
			t.Errorf("HasChains(%v) = %v, want %v", c.next, got, c.want)
		}
	}
}
