package stream

import "testing"

func TestStatementRoundTrip(t *testing.T) {
	want := Statement{{Total: TotalModulus - 1, Handshake: 3, Scale: -128}, {Total: 7, Handshake: 255, Scale: 127}}
	packet := AppendStatement(nil, want)
	var g Segment
	if !g.Parse(packet) || !RidesAlong(packet) {
		t.Fatalf("% x is not a segment that rides along", packet)
	}
	if got, ok := g.Statement(); !ok || got != want {
		t.Errorf("got %v, %v", got, ok)
	}
	if _, ok := (&Segment{Key: heartbeatKey}).Statement(); ok {
		t.Error("a heartbeat is taken for a statement")
	}
}
