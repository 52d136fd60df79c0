package lane

import (
	"time"

	"sheaf/engine/aggregate/model"
	"sheaf/engine/lane/lanecore"
	"sheaf/internal/base/supersegment"
)

// WantsWhole reports whether the lane would now carry a super-segment whole, which saves most of a transfer's CPU time.
// The payload must look random, because the codec gains more on small pieces of other bytes.
func (l *Lane) WantsWhole(p supersegment.Packet) bool {
	const shift = 16 // One random payload in a hundred fails the first test by chance.
	payload := p.Payload()
	return l.Queue.WantsWhole(p) && (model.Noise(payload) || model.Noise(payload[shift:]))
}

// EnqueueWhole is like Enqueue for a plain super-segment. The lane splits it if it cannot carry it whole.
func (l *Lane) EnqueueWhole(now time.Duration, p supersegment.Packet) {
	l.noteSuspend()
	l.Queue.PutWhole(now, p)
}

// sendsWhole reports whether the writer takes super-segments from the queue. Two copies of a file are seldom cut into
// the same super-segments, so only the history can find the second.
func (w *writer) sendsWhole() bool { return w.hasMarks && w.hasHistory && lanecore.IsFast(w.path) }

// mayJoin is sendsWhole for the segments of split mode. Bytes that look random are no sign of a transfer if the codec
// can decrypt them.
func (w *writer) mayJoin() bool { return w.hasHistory && !w.decrypts && lanecore.IsFast(w.path) }

// updateJoining tells split mode when mayJoin has changed. The caller holds mu.
func (w *writer) updateJoining() {
	if may := w.split.agreed && w.mayJoin(); may != w.split.joins {
		w.split.joins = may
		w.lane.Split.SetMayJoin(may)
	}
}

// deliver passes on the packets of a frame in order, and overwrites them. The caller holds the expanding lock.
func (e *epoch) deliver(packets [][]byte) {
	start := 0 // The ordinary packets from here on have yet to be delivered.
	for i := 0; e.hasMarks && i < len(packets); i++ {
		whole, isWhole := supersegment.Restore(packets[i])
		if !isWhole {
			continue
		}

		if start < i {
			e.lane.Deliver(packets[start:i:i])
		}
		e.lane.DeliverWhole(whole)
		start = i + 1
	}

	if start < len(packets) {
		e.lane.Deliver(packets[start:])
	}
}
