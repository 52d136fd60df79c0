package lane

import (
	"time"

	"sheaf/engine/lane/fairqueue"
	"sheaf/engine/lane/lanecore"
	"sheaf/internal/base/supersegment"
)

// A coreQueue is a lane's fair queue as a [lanecore.Queue].
type coreQueue struct {
	queue    *fairqueue.Queue
	onSend   func(time.Duration, []byte, supersegment.Count) // onSend may be nil.
	hasMarks bool                                            // hasMarks is that of the epoch.
	// These two hold the same packets, from Take until Recycle.
	taken   []*fairqueue.Packet
	packets []lanecore.Packet
}

func (q *coreQueue) Bytes() int { return q.queue.Bytes() }

func (q *coreQueue) Take(now time.Duration, budget int, sparseOnly bool) []lanecore.Packet {
	q.taken = q.queue.Take(q.taken, now, budget, sparseOnly)
	q.packets = q.packets[:0]
	for _, p := range q.taken {
		if q.onSend != nil {
			q.onSend(now, p.Data, p.Count())
		}

		if whole, isWhole := p.Whole(); isWhole {
			whole.Mark()
		} else if q.hasMarks {
			supersegment.Escape(p.Data)
		}
		q.packets = append(q.packets, lanecore.Packet{At: p.At, Data: p.Data})
	}
	return q.packets
}

func (q *coreQueue) Recycle() {
	q.queue.Recycle(q.taken)
	clear(q.packets) // The queue may have released their buffers.
}
