package aggregate

import (
	"testing"
	"time"
)

// A sender whose congestion window is full must not wait for the delay of a thin flow's ACK.
func TestOneAckForManySegmentsIsBusy(t *testing.T) {
	for segments, want := range map[int]Reason{busyAcks - 1: FlushAck, busyAcks: FlushWindow} {
		ends := newPair(t, Config{}).ends
		data := segment{Client: 1, Flags: 0x18, Seq: 1<<32 - 20, Payload: []byte("abc")}
		for now := time.Second; now <= 3*time.Second; now += time.Second {
			cross := func(from int) {
				if _, _, err := ends[1-from].Expander.Expand(ends[from].Merger.Flush(nil, now, FlushEnd)); err != nil {
					t.Fatal(err)
				}
			}
			for range segments {
				add(t, &ends[0].Merger, now, data.Packet())
				data.Seq += uint32(len(data.Payload))
			}
			cross(0)
			add(t, &ends[1].Merger, now, segment{Client: 1, Down: true, Flags: 0x10, Ack: data.Seq}.Packet())
			if _, why, _ := ends[1].Merger.Deadline(); now > time.Second && why != want {
				t.Errorf("the ACK of %d segments is due for %v, want %v", segments, why, want)
			}
			cross(1)
		}
	}
}
