package lane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/fairqueue"
	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// A writer is the goroutine that sends an epoch's frames. It repeats these steps:
//
//  1. observe reads the state of the path.
//  2. encode takes the packets that the pacer allows, and builds the frames that are due.
//  3. send passes them to the transport, and blocks while that is full.
//  4. sleep waits for packets, acknowledgements or the next deadline.
type writer struct {
	*epoch
	pacer    pacer
	blocked  bool          // blocked is set if the pacer held packets back.
	merged   time.Duration // merged is the latest arrival time given to the Merger.
	pending  int           // pending is the size of the Merger's packets.
	flushed  time.Duration // flushed is when the last frame was built.
	answered uint64        // answered is the size of all frames that had been received by then.
	// incompressible is set if the last large frame saved little. The next one will probably
	// be as large as its content, so it must not exceed the room on the path.
	incompressible bool
	timing         *aggregate.Config // timing is the last value of Config.Timing that was applied.
	arrivals       arrivals
	out            thin.Output
	batch          []*fairqueue.Packet
	frame          []byte
	// segment is the buffer for split mode's segments, and segments counts those in the Merger.
	segment      []byte
	segments     int
	splitBlocked bool // splitBlocked is set if the pacer held segments back.
	// longestStall is the stall time of the slowest path in this epoch. A peer that sends mostly
	// datagrams has few round-trip samples, and may still retransmit at that path's pace.
	longestStall time.Duration
}

// write runs the writer until ctx ends, the stream fails or the peer stalls.
func (e *epoch) write(ctx context.Context) error {
	w := &writer{epoch: e, pacer: pacer{class: e.lane.Class}}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		w.observe()
		if err := w.encode(); err != nil {
			return err
		}
		if err := w.send(); err != nil {
			return err
		}
		if len(w.out.Stream) == 0 {
			w.sleep(ctx, timer)
		}
	}
	return context.Cause(ctx)
}

func (w *writer) observe() {
	select {
	case <-w.stream.PathChanged():
		w.pacer.acknowledged()
	default:
	}
	path := w.stream.Path()
	w.lane.observe(path)
	if path.Silent != w.path.Silent {
		w.postponeStall()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.path.Silent && !path.Silent && w.thin != nil {
		w.thin.OutageEnded()
	}
	w.path = path
	w.longestStall = max(w.longestStall, stallTime(0, path))
}

// encode fills w.out with everything that is due.
func (w *writer) encode() (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.recover(&err)
	now := w.lane.Clock()
	if err := w.checkStall(now); err != nil {
		return err
	}
	w.updateSpare(now)
	w.out.Datagrams = w.out.Datagrams[:0]
	w.out.Stream, w.split.offer = append(w.out.Stream[:0], w.split.offer...), nil
	w.out.Stream = w.appendEchoes(w.appendNotes(w.out.Stream), now, w.lane.Queue.Bytes() > 0)
	if w.thin != nil {
		w.thin.Repair(&w.out, now)
	}
	m := &w.codec.Merger
	grant, before := w.pacer.grant(now, w.path), m.Stats().BytesIn
	w.lag.beginTurn(now, w.blocked || w.splitBlocked, w.path.RTT)
	w.dequeue(now, grant)
	// Segments ride on any frame that costs a datagram anyway. They do not ride on the report for a
	// stream frame, because that would be answered by the next report, and so on.
	at, _, ok := w.frameDeadline()
	w.splitBlocked = false
	if ok && at <= now || min(w.answerAt(), w.splitDeadline()) <= now {
		w.splitBlocked = w.takeSegments(now, grant)
	}
	if at, reason, ok := w.frameDeadline(); ok && at <= now {
		w.flush(now, reason)
	} else if w.segments > 0 {
		w.flush(now, aggregate.FlushWindow)
	}
	if min(w.reportAt, w.answerAt()) <= now {
		w.flush(now, aggregate.FlushAck)
	}
	w.lane.packetBytes.Add(m.Stats().BytesIn - before)
	w.chargeMemory()
	return nil
}

// frameDeadline returns when the Merger's packets are due. The caller holds mu.
func (w *writer) frameDeadline() (at time.Duration, why aggregate.Reason, ok bool) {
	m := &w.codec.Merger
	at, why, ok = m.Deadline()
	switch unanswered := w.received.BytesFrames - w.answered; {
	case !ok:
	case w.incompressible && m.Content() >= largeFrame, m.OnlyResponses() && unanswered >= largeFrame:
		at = w.flushed
	case m.OnlyResponses() && unanswered >= minFrameLimit/2:
		at = max(at, w.flushed+ackSpacing(w.path))
	}
	return at, why, ok
}

// checkStall runs the stall timer. The caller holds mu.
func (w *writer) checkStall(now time.Duration) error {
	if !w.stall.running || now < w.stall.due(w.lane.Stall, w.path) {
		return nil
	}
	if w.stall.check(now, w.path) && now-w.stall.started >= w.longestStall {
		return stallError(max(w.lane.Stall, w.longestStall))
	}
	// The link may have failed, or our address changed, after the transport's last
	// acknowledgement. The tunnel only finds out if something is written to the stream.
	if w.stall.overdue() && w.path.InFlight == 0 {
		w.reportAt = now
		if w.thin != nil {
			w.thin.UseStream()
		}
	}
	return nil
}

func stallError(waited time.Duration) error {
	return fmt.Errorf("%w for %v", ErrStall, waited.Round(time.Millisecond))
}

// dequeue moves packets from the queue into frames. Copies of a payload hardly count
// towards a frame's limit, so a fan-out stays together. The caller holds mu.
func (w *writer) dequeue(now time.Duration, grant grant) {
	m, queue := &w.codec.Merger, w.lane.Queue
	if w.incompressible && queue.Bytes() > grant.frame && grant.bytes > 0 && !grant.sparseOnly {
		// A frame is decoded when its last byte has arrived, so sparse flows go ahead of a transfer's frame.
		if w.take(now, grant.frame, true) > 0 && m.Pending() > 0 && !m.OnlyResponses() && !m.Batching() {
			w.flush(now, aggregate.FlushFull)
		}
	}
	// Stopping after what is queued now lets the readers have mu under any load.
	for left := queue.Bytes(); left >= 0 && len(w.out.Stream) < grant.bytes; {
		taken := w.take(now, w.contentLimit(grant, len(w.out.Stream)), grant.sparseOnly)
		left -= taken
		if taken == 0 {
			break
		}
	}
	w.blocked = (grant.bytes == 0 || grant.sparseOnly) && queue.Bytes() > 0
}

// take encodes queued packets until the frame reaches a limit, and returns their size. The caller holds mu.
func (w *writer) take(now time.Duration, limit int, sparseOnly bool) (taken int) {
	w.batch = w.lane.Queue.Take(w.batch, now, max(limit-w.codec.Merger.Content(), 1), sparseOnly)
	for _, p := range w.batch {
		taken += len(p.Data)
		w.add(now, p.At, p.Data, limit)
	}
	w.lane.Queue.Recycle(w.batch)
	return taken
}

// contentLimit returns how much content the next frame may have, after used bytes of the grant.
func (w *writer) contentLimit(grant grant, used int) int {
	if w.incompressible {
		return max(grant.bytes-used, minFrameLimit/2)
	}
	return grant.frame
}

// add gives a packet to the Merger, and ends the frame if its content has reached the limit. The
// caller holds mu.
func (w *writer) add(now, arrived time.Duration, packet []byte, limit int) {
	m := &w.codec.Merger
	if timing := w.lane.Timing; timing != nil && m.Pending() == 0 && timing.Load() != w.timing {
		w.timing = timing.Load()
		m.Retime(*w.timing)
	}
	w.merged = max(w.merged, arrived) // The Merger's clock must not run backwards.
	if m.Add(w.merged, packet) == nil {
		w.arrivals.add(arrived)
		w.pending += len(packet)
	}
	if _, reason, ok := m.Deadline(); ok && reason == aggregate.FlushFull || m.Content() >= limit {
		w.flush(now, aggregate.FlushFull)
	}
}

// flush adds a frame with the Merger's packets to w.out, or a report if there are none.
// The caller holds mu.
func (w *writer) flush(now time.Duration, reason aggregate.Reason) {
	m, out := &w.codec.Merger, &w.out
	packets, datagrams := m.Pending(), len(out.Datagrams)
	awaited := packets > 0
	if awaited {
		start := w.lane.Clock()
		m.SetLate(w.lag.late(start))
		w.frame = m.Flush(w.frame[:0], now, reason)
		end := w.lane.Clock()
		m.Took(end - start)
		w.lag.encoded(end, m.Stats().Frames)
	} else {
		w.frame = m.Report(w.frame[:0], now)
	}
	if request := w.request(now, packets); w.thin == nil {
		out.Stream = append(out.Stream, w.frame...)
	} else {
		awaited = w.thin.Send(out, now, w.frame, packets, request)
	}
	w.countFrame(tunnel.Sent, len(w.frame), packets > 0, len(out.Datagrams) > datagrams)
	w.endFrame(now, tunnel.Sent, len(w.frame), packets)
	w.arrivals.leave(now, &w.lane.waits)
	if w.pending >= minFrameLimit/2 {
		w.incompressible = len(w.frame) > w.pending/2
	}
	w.pending, w.segments, w.reportAt = 0, 0, never
	w.flushed, w.answered = now, w.received.BytesFrames
	if awaited {
		w.awaited = m.Stats().Frames
		if !w.stall.running {
			w.stall.restart(now)
		}
	}
}

// send writes w.out. It fails if the peer is reachable and stops reading the stream.
func (w *writer) send() error {
	for _, d := range w.out.Datagrams {
		if err := w.datagrams.Send(tunnel.Datagram(d)); err != nil {
			return fmt.Errorf("%w: %w", ErrOwn, err)
		}
	}
	w.pacer.wrote(w.path, len(w.out.Stream))
	var stall stallTimer
	for rest, first := w.out.Stream, true; len(rest) > 0; first = false {
		if err := w.stream.SetWriteDeadline(time.Now().Add(stallTime(w.lane.Stall, w.path) / stallChecks)); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		n, err := w.stream.Write(rest)
		rest = rest[n:]
		if n > 0 && !first { // The peer has made room.
			stall.restart(w.lane.Clock())
			w.postponeStall()
		}
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("write: %w", err)
		}
		w.observe()
		if stall.check(w.lane.Clock(), w.path) {
			return fmt.Errorf("write: %w", stallError(stallTime(w.lane.Stall, w.path)))
		}
	}
	return nil
}

func (w *writer) sleep(ctx context.Context, timer *time.Timer) {
	// An idle writer leaves its timer unset. Resetting a pending timer to an earlier time makes the
	// runtime scan all timers of its thread, and a hub has thousands.
	var due <-chan time.Time
	if wait, ok := w.untilDeadline(); ok {
		timer.Reset(wait)
		due = timer.C
	}
	select {
	case <-ctx.Done():
	case <-w.lane.Queue.Ready():
	case <-w.stream.PathChanged():
		w.pacer.acknowledged()
	case <-w.woken:
	case <-due:
	}
}

// untilDeadline returns how long the writer may sleep. It reports false if there is no limit.
func (w *writer) untilDeadline() (time.Duration, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := min(w.reportAt, w.datagramDeadline())
	if due, _, ok := w.frameDeadline(); ok {
		at = min(at, due)
	}
	if w.stall.running && !w.path.Silent {
		at = min(at, w.stall.due(w.lane.Stall, w.path))
	}
	if !w.splitBlocked {
		at = min(at, w.splitDeadline())
	}
	if (w.blocked || w.splitBlocked) && !w.path.Silent {
		at = min(at, w.pacer.retryAt(w.path))
	}
	w.wakeAt = at
	return at - w.lane.Clock(), at != never
}
