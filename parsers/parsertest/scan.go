package parsertest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sheaf/parsers"
)

// Shows scans pieces in order and checks that ShowSpans formats their spans as want.
func (u *Suite[B]) Shows(t TB, s parsers.Scanner, want string, pieces ...B) {
	t.Helper()
	if diff := cmp.Diff(want, u.ShowSpans(u.ScanAll(t, s, pieces...), Cat(pieces...))); diff != "" {
		t.Fatalf("the spans (-want +got):\n%s", diff)
	}
}

// Streams is a table of segmented streams and their expected spans, formatted one per line.
type Streams[B Text] []struct {
	Name   string
	Pieces []B
	Want   string
}

// Scans checks each stream's spans, using a new scanner for each.
func (u *Suite[B]) Scans(t *testing.T, scanner func() parsers.Scanner, streams Streams[B]) {
	for _, tt := range streams {
		t.Run(tt.Name, func(t *testing.T) {
			u.Shows(t, scanner(), strings.TrimPrefix(tt.Want, "\n"), tt.Pieces...)
		})
	}
}

// AfterLoss is a table of segments that follow a loss, and their expected spans.
type AfterLoss[B Text] []struct {
	Name    string
	Segment B
	Want    string
}

// Resync checks recovery from a loss. For each table entry, a new scanner scans before, is told of a gap, and must
// then find the expected spans in the segment.
func (u *Suite[B]) Resync(t *testing.T, scanner func() parsers.Scanner, before B, segments AfterLoss[B]) {
	for _, tt := range segments {
		t.Run(tt.Name, func(t *testing.T) {
			s := scanner()
			u.ScanAll(t, s, before)
			s.Lost()
			u.Shows(t, s, tt.Want, tt.Segment)
		})
	}
}

// Rescan checks the handling of retransmissions. It scans segments, the last of which must end inside a message.
// Rescanning the earlier segments must give the same spans. No rescan, including those of others, may change the
// scanner's state, which state returns as a comparable value.
func (u *Suite[B]) Rescan(t TB, s parsers.Scanner, state func() any, segments []B, others ...B) {
	t.Helper()
	whole := segments[:len(segments)-1]
	cut := segments[len(segments)-1]
	first := u.ScanAll(t, s, whole...)
	u.ScanAll(t, s, cut)
	before := state()
	var again []parsers.Span
	for _, p := range whole {
		again = append(again, u.rescan(t, s, p)...)
	}
	stream := Cat(whole...)
	if diff := cmp.Diff(u.ShowSpans(first, stream), u.ShowSpans(again, stream)); diff != "" {
		t.Fatalf("the spans (-first scan +second scan):\n%s", diff)
	}
	for _, p := range append(others, cut) {
		u.rescan(t, s, p)
	}
	if after := state(); after != before {
		t.Fatalf("Rescan changed the scanner from %+v to %+v", before, after)
	}
}

// rescan scans p again and checks its spans.
func (u *Suite[B]) rescan(t TB, s parsers.Scanner, p B) []parsers.Span {
	t.Helper()
	spans := s.Rescan(nil, []byte(p))
	u.CheckSpans(t, spans, p)
	return spans
}

// InKey checks that every key in others differs from key. Each is named after the field in which its message
// differs.
func InKey(t TB, key uint64, others map[string]uint64) {
	t.Helper()
	for name, other := range others {
		if other == key {
			t.Errorf("%s is not in the key", name)
		}
	}
}
