package lane

import (
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/lane/thin"
	"sheaf/internal/base/linksize"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

func TestTallyDividesBytesByPurpose(t *testing.T) {
	var lane counters
	overhead := tunnel.QUIC.Overhead()
	tally := lane.newFrameCounter(overhead)
	tally.Sent(0, lanecore.Frame{Size: 100, Packets: 2}, nil)
	tally.Sent(0, lanecore.Frame{Size: 6}, nil)
	tally.Received(time.Second, lanecore.Frame{Size: 30, Packets: 3, Datagram: true}, supersegment.Count{Packets: 3, Bytes: 300})
	tally.Received(2*time.Second, lanecore.Frame{Size: 6, Datagram: true}, supersegment.Count{})

	got := tally.Totals(new(aggregate.Stats), thin.Stats{BytesRepeated: 7, BytesTwice: 8})
	var want [2]FrameBytes
	want[tunnel.Sent] = FrameBytes{Frames: 100, Reports: uint64(6 + overhead), Repeated: 7}
	want[tunnel.Received] = FrameBytes{Frames: 30, Reports: 5 + linksize.ThinOverhead, Repeated: 8}
	if got.Link.Bytes != want {
		t.Errorf("the link's bytes are %+v, want %+v", got.Link.Bytes, want)
	}
	if got.Received != (Received{Packets: 3, Bytes: 300, Frames: 2, BytesFrames: 36}) || lane.LastHeard() != 2*time.Second {
		t.Errorf("received %+v, last at %v", got.Received, lane.LastHeard())
	}
}

func TestTallyAddsTheWaitsOfSplitMode(t *testing.T) {
	tally := new(counters).newFrameCounter(0)
	tally.Held(3*time.Second, 2)
	tally.Sent(time.Second, lanecore.Frame{Packets: 3}, []lanecore.Arrival{{Packets: 2}})
	var sum Sum
	sum.totals.Add(tally.Totals(&aggregate.Stats{Waited: 2 * time.Second, Longest: time.Second}, thin.Stats{}))
	s := sum.Snapshot(tunnel.ClassMessages).Status
	if s.Waits != 4 || s.Waited != 8*time.Second || s.Longest != 3*time.Second {
		t.Errorf("%d waits took %v, the longest %v", s.Waits, s.Waited, s.Longest)
	}
}

func TestTallyCountsTheEvidenceOfLoss(t *testing.T) {
	tally := new(counters).newFrameCounter(0)
	tally.Sent(0, lanecore.Frame{Packets: 1}, nil)
	tally.Sent(0, lanecore.Frame{Packets: 1, Datagram: true}, nil)
	tally.Received(0, lanecore.Frame{Packets: 1}, supersegment.Count{Packets: 1})

	var sum Totals
	sum.Add(tally.Totals(new(aggregate.Stats), thin.Stats{Datagrams: 1, Losses: 3, Crossings: 4, LostCrossings: 2}))
	if got := sum.Link; got.Streamed != 1 || got.Crossings != 4 || got.LostCrossings != 2 {
		t.Errorf("the link's usage is %+v", got)
	}
}
