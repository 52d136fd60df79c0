package lane

import (
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/topics"
	"sheaf/engine/status"
	"sheaf/engine/thin"
	"sheaf/internal/lanecore"
	"sheaf/tunnel"
)

// A Snapshot is a copy of a lane's counters and state.
type Snapshot struct {
	Totals
	Status status.Lane
	// Content sums what the topics of each tunnel.Direction are a part of. It has no framing.
	Content [2]topics.Total
}

// Totals are counters summed over epochs.
type Totals struct {
	Sent     aggregate.Stats
	Received Received
	Link     LinkUsage
}

// Received counts what a lane has decoded.
type Received struct {
	Packets     uint64
	Bytes       uint64 // Bytes is the size of the packets.
	Frames      uint64
	BytesFrames uint64 // BytesFrames excludes the transport's overhead.
}

// LinkUsage breaks down the bytes that all look the same to the transport.
type LinkUsage struct {
	Bytes     [2]FrameBytes // Bytes is indexed by tunnel.Direction.
	Datagrams status.Datagrams
}

// FrameBytes counts the frames of one direction by purpose.
type FrameBytes struct {
	Frames   uint64 // Frames counts those that carry packets.
	Reports  uint64 // Reports counts those without packets, including transport overhead.
	Repeated uint64 // Repeated counts those sent on the stream after a datagram.
}

// Add adds o to u.
func (u *LinkUsage) Add(o LinkUsage) {
	for d, b := range o.Bytes {
		u.Bytes[d].Frames += b.Frames
		u.Bytes[d].Reports += b.Reports
		u.Bytes[d].Repeated += b.Repeated
	}
	u.Datagrams.Sent += o.Datagrams.Sent
	u.Datagrams.Repeated += o.Datagrams.Repeated
	u.Datagrams.Losses += o.Datagrams.Losses
}

func (t *Totals) add(o *Totals) {
	t.Link.Add(o.Link)
	t.Sent.Accumulate(&o.Sent)
	t.Received.Packets += o.Received.Packets
	t.Received.Bytes += o.Received.Bytes
	t.Received.Frames += o.Received.Frames
	t.Received.BytesFrames += o.Received.BytesFrames
}

// Snapshot returns the counters of all epochs. If the current epoch is still busy with
// a frame when timeout is closed, its most recently copied counters are used.
func (l *Lane) Snapshot(timeout <-chan struct{}) *Snapshot {
	s := new(Snapshot)
	l.visitTotals(timeout, func(t Totals) { s.add(&t) })
	s.Status = l.status(&s.Sent)
	received, total := l.topics.Snapshot()
	s.Status.ReceivedEvents, s.Content[tunnel.Received] = l.events(received), total
	s.Content[tunnel.Sent] = topics.SentTotal(&s.Sent)
	return s
}

// visitTotals passes the totals of the ended epochs to visit, and then those of the current one.
// Their maps are borrowed until visit returns, and must not be modified.
func (l *Lane) visitTotals(timeout <-chan struct{}, visit func(Totals)) {
	l.mu.Lock()
	e := l.current
	visit(l.totals)
	l.mu.Unlock()
	if e != nil {
		e.recount(timeout)
		if t := e.counted.Load(); t != nil {
			visit(*t)
		}
	}
}

// recount refreshes e.counted, and waits for that until timeout is closed.
func (e *epoch) recount(timeout <-chan struct{}) {
	if e.mu.TryLock() {
		defer e.mu.Unlock()
		e.counted.Store(e.totals())
		return
	}
	select {
	case <-timeout:
	case <-e.counting.DoChan("", func() (any, error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.counted.Store(e.totals())
		return nil, nil
	}):
	}
}

// totals returns a copy of the epoch's counters. The caller holds mu.
func (e *epoch) totals() *Totals {
	t := &Totals{Received: e.received, Link: e.link}
	t.Sent.Accumulate(e.codec.Merger.Stats())
	s := e.core.DatagramStats()
	t.Link.Datagrams = status.Datagrams{Sent: s.Datagrams, Repeated: s.Repeated, Losses: s.Losses}
	t.Link.Bytes[tunnel.Sent].Repeated, t.Link.Bytes[tunnel.Received].Repeated = s.BytesRepeated, s.BytesTwice
	return t
}

// countSent counts a frame that the core has sent. The caller holds mu.
func (e *epoch) countSent(now time.Duration, f lanecore.Frame, arrivals []lanecore.Arrival) {
	e.countFrame(tunnel.Sent, f)
	e.endFrame(now, tunnel.Sent, f.Size, f.Packets)
	for _, a := range arrivals {
		e.lane.waits.add(now-a.At, a.Packets)
	}
}

// countReceived counts a frame that has been decoded. The caller holds mu.
func (e *epoch) countReceived(now time.Duration, f lanecore.Frame, packets [][]byte) {
	e.countFrame(tunnel.Received, f)
	e.endFrame(now, tunnel.Received, f.Size, f.Packets)
	var bytes uint64
	for _, p := range packets {
		bytes += uint64(len(p))
	}
	e.received.Frames++
	e.received.BytesFrames += uint64(f.Size)
	e.received.Packets += uint64(f.Packets)
	e.received.Bytes += bytes
	e.lane.packetBytes.Add(bytes)
	e.lane.lastHeard.Store(int64(now))
}

// countFrame counts a frame's bytes by their purpose. The caller holds mu.
func (e *epoch) countFrame(d tunnel.Direction, f lanecore.Frame) {
	if f.Packets > 0 {
		e.link.Bytes[d].Frames += uint64(f.Size)
		return
	}
	n := f.Size + e.overhead
	if f.Datagram {
		n -= tunnel.QUIC.Overhead() - thin.Overhead + 1 // A datagram omits the length byte.
	}
	e.link.Bytes[d].Reports += uint64(n)
}
