package lane

import (
	"sync/atomic"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/lane/thin"
	"sheaf/engine/lane/topics"
	"sheaf/engine/status"
	"sheaf/internal/base/linksize"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

// counters are those of a lane that can be read without waiting for its epoch. The zero value is ready
// to use, and is safe for concurrent use.
type counters struct {
	Topics topics.Counter // Topics counts the received messages.

	waits     waits
	lastHeard atomic.Int64
}

// LastHeard returns when the last frame arrived, or 0 if none has.
func (c *counters) LastHeard() time.Duration { return time.Duration(c.lastHeard.Load()) }

// A frameCounter counts the frames of one epoch. It is not safe for concurrent use.
type frameCounter struct {
	lane     *counters
	overhead int
	received Received
	link     LinkUsage
	waits    uint64
	// held and longestHeld are the sum and the maximum of the waits in split mode, which the encoder does not see.
	held, longestHeld time.Duration
}

// newFrameCounter returns the counter of an epoch whose transport adds overhead bytes to a small frame.
func (c *counters) newFrameCounter(overhead int) frameCounter {
	return frameCounter{lane: c, overhead: overhead}
}

// Sent counts a frame that was sent, and how long its packets have waited.
func (t *frameCounter) Sent(now time.Duration, f lanecore.Frame, arrivals []lanecore.Arrival) {
	t.count(tunnel.Sent, f)
	if !f.Datagram {
		t.link.Streamed++
	}
	for _, a := range arrivals {
		t.lane.waits.add(now-a.At, a.Packets)
		t.waits += uint64(a.Packets)
	}
}

// Held counts writes on split connections that have each waited so long for a frame.
func (t *frameCounter) Held(wait time.Duration, writes int) {
	t.lane.waits.add(wait, writes)
	t.waits += uint64(writes)
	t.held += wait * time.Duration(writes)
	t.longestHeld = max(t.longestHeld, wait)
}

// Received counts a frame that was decoded into the given packets of the hosts.
func (t *frameCounter) Received(now time.Duration, f lanecore.Frame, packets supersegment.Count) {
	t.count(tunnel.Received, f)
	t.received.Frames++
	t.received.BytesFrames += uint64(f.Size)
	t.received.Packets += uint64(packets.Packets)
	t.received.Bytes += uint64(packets.Bytes)
	t.lane.lastHeard.Store(int64(now))
}

// count counts a frame's bytes by their purpose.
func (t *frameCounter) count(d tunnel.Direction, f lanecore.Frame) {
	if f.Packets > 0 {
		t.link.Bytes[d].Frames += uint64(f.Size)
		return
	}
	n := f.Size + t.overhead
	if f.Datagram {
		n -= tunnel.QUIC.Overhead() - linksize.ThinOverhead + 1 // A datagram omits the length byte.
	}
	t.link.Bytes[d].Reports += uint64(n)
}

// Totals returns a copy of the tally, together with the counters of the epoch's encoder and datagrams.
func (t *frameCounter) Totals(sent *aggregate.Stats, datagrams thin.Stats) *Totals {
	all := &Totals{Received: t.received, Link: t.link, Waits: t.waits}
	all.Sent.Waited = t.held
	all.Sent.Longest = t.longestHeld
	all.Sent.Accumulate(sent)
	all.Link.Datagrams = status.Datagrams{
		Sent:     datagrams.Datagrams,
		Repeated: datagrams.Repeated,
		Losses:   datagrams.Losses,
	}
	all.Link.Crossings = datagrams.Crossings
	all.Link.LostCrossings = datagrams.LostCrossings
	all.Link.Bytes[tunnel.Sent].Repeated = datagrams.BytesRepeated
	all.Link.Bytes[tunnel.Received].Repeated = datagrams.BytesTwice
	return all
}
