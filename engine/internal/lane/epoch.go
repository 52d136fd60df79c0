package lane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"sheaf/engine/aggregate"
	"sheaf/engine/internal/fairqueue"
	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// An epoch is the life of a lane's shared memory, from a stream's handshake to its
// end. Up to three goroutines run it, which a lock lets share the memory:
//
//	read    frames -> Expander -> accept; what the peer says it has -> pending
//	receive the same for thin datagrams, by turns with read
//	write   queue -> Merger -> frames, when they are due; stalls
//
// Every frame says how many of the other end's frames its writer has rebuilt. An end
// that has sent packets and hears of no progress for the length of a stall ends the
// epoch; one that has nothing to send reports before the other end would (reportAt).
// Times are the gateway's clock, 0 is none.
type epoch struct {
	lane      *Lane
	stream    Stream
	datagrams datagrams     // nil where there are none
	expanding chan struct{} // capacity 1: full while read or receive has packets of the Expander
	woken     chan struct{} // capacity 1: the writer is to look at its deadlines again

	counted  atomic.Pointer[Totals] // a copy for those who cannot wait for mu; nil before the first
	counting singleflight.Group     // of the next
	buffered atomic.Int64           // bytes of read's buffers

	mu         sync.Mutex // of all below
	codec      *aggregate.Lane
	thin       *thin.End        // nil where datagrams is
	echoes     *echoes          // nil where the peer knows none; set before the epoch runs
	frame      []byte           // scratch
	alarm      time.Duration    // when the writer wakes by itself
	weight     aggregate.Memory // as the budget knows it
	received   Received
	link       LinkUsage
	overhead   int
	arrivals   arrivals
	unreported time.Duration // when the oldest frame came on the stream that the peer was not told of
	last       uint64        // number of the last frame with packets that the peer will tell of
	done       uint64        // how many frames the peer says it has rebuilt
	pending    time.Duration // since when done has not grown, while it is short of last
	asked      time.Duration // the pending for which the host was asked about the path
	wrote      time.Duration // when the last frame was written
}

// maxIdle is how long a writer sleeps that waits for nothing but packets: any time, as
// it is woken for them.
const maxIdle = time.Hour

// wake has the writer look at its deadlines again.
func (e *epoch) wake() {
	select {
	case e.woken <- struct{}{}:
	default:
	}
}

// write merges what is queued and writes frames until ctx ends, the stream
// fails or nothing gets through. While the carrier takes no more it blocks, packets
// gather in the queue, and the next frame is larger. A sleep that lasted for a quarter
// of a stall too long was no sleep: the process stood still.
func (e *epoch) write(ctx context.Context) error {
	l := e.lane
	timer := time.NewTimer(maxIdle)
	defer timer.Stop()
	var out thin.Output
	var batch []fairqueue.Packet
	for {
		batch = l.Queue.Take(batch)
		out.Datagrams, out.Stream = out.Datagrams[:0], out.Stream[:0]
		if err := e.merge(&out, batch); err != nil {
			return err
		}
		l.Queue.Recycle(batch)
		for _, d := range out.Datagrams {
			if err := e.datagrams.Send(tunnel.Datagram(d)); err != nil {
				return fmt.Errorf("%w: %w", ErrOwn, err)
			}
		}
		if len(out.Stream) > 0 {
			if err := e.send(out.Stream); err != nil {
				return err
			}
			continue
		}
		wait, err := e.next()
		if err != nil {
			return err
		}
		asleep := l.Clock()
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-l.Queue.Ready():
		case <-e.woken:
		case <-timer.C:
		}
		if l.Clock()-asleep > wait+l.Stall/4 {
			e.restartWait()
		}
	}
}

// restartWait starts the wait for progress anew: the process stood still, and may not
// have read what has come; or the link is slow, and a frame is on its way.
func (e *epoch) restartWait() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.pending != 0 {
		e.pending = e.lane.Clock()
	}
}

// merge adds packets to the lane and appends the frames that are due, or a report.
func (e *epoch) merge(out *thin.Output, batch []fairqueue.Packet) (err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.recover(&err)
	m := &e.codec.Merger
	now := e.lane.Clock()
	out.Stream = e.appendEchoes(out.Stream, now, len(batch) > 0)
	if e.thin != nil {
		e.thin.Repair(out, now)
	}
	before := m.Stats().BytesIn
	for _, p := range batch {
		// Packets that waited while the writer was blocked share a frame.
		if at, why, ok := m.Deadline(); ok && why == aggregate.FlushFull && at <= now {
			e.flush(out, now, why)
		}
		if m.Add(p.At, p.Data) == nil { // or else counted by the Merger
			e.arrivals.add(p.At)
		}
	}
	e.lane.packetBytes.Add(m.Stats().BytesIn - before)
	if at, why, ok := m.Deadline(); ok && at <= now {
		e.flush(out, now, why)
	}
	if at, ok := e.reportAt(); ok && at <= now {
		e.flush(out, now, aggregate.FlushAck)
	}
	e.weigh()
	return nil
}

// flush adds a frame with all that waits to out, or a report where nothing does. mu is held.
func (e *epoch) flush(out *thin.Output, now time.Duration, why aggregate.Reason) {
	m := &e.codec.Merger
	packets, before, datagrams := m.Pending(), m.Stats().BytesFrames, len(out.Datagrams)
	awaited := packets > 0
	frame := func(dst []byte) []byte {
		if packets == 0 {
			return m.Report(dst, now)
		}
		return m.Flush(dst, now, why)
	}
	if e.thin == nil {
		out.Stream = frame(out.Stream)
	} else {
		e.frame = frame(e.frame[:0])
		awaited = e.thin.Write(out, now, e.frame, packets, m.Asks())
	}
	e.countFrame(tunnel.Sent, int(m.Stats().BytesFrames-before), packets > 0, len(out.Datagrams) > datagrams)
	e.arrivals.leave(now, &e.lane.waits)
	e.unreported, e.wrote = 0, now
	if !awaited {
		return
	}
	e.last = m.Stats().Frames
	if e.pending == 0 {
		e.pending = now
	}
}

// reportAt returns when a frame is due that holds no packet: the peer is to be told of
// its frames after a quarter of a stall, which leaves it three for the way, before it
// takes the lane for stalled; and a peer that was silent for half of one may not know
// that this end's address has changed, which it learns from whatever comes next. mu is
// held.
func (e *epoch) reportAt() (at time.Duration, ok bool) {
	switch {
	case e.unreported != 0:
		at, ok = e.unreported+e.lane.Stall/4, true
	case e.pending != 0:
		at, ok = e.wrote+e.lane.Stall/2, true
	}
	if answer, asked := e.answerAt(); asked && (!ok || answer < at) {
		return answer, true
	}
	return at, ok
}

// next returns how long the writer may sleep, or why the epoch is over: ErrStall or
// ErrPath.
func (e *epoch) next() (time.Duration, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := e.lane.Clock()
	wait := maxIdle
	if at, _, ok := e.codec.Merger.Deadline(); ok {
		wait = at - now
	}
	if at, ok := e.reportAt(); ok {
		wait = min(wait, at-now)
	}
	if e.pending != 0 {
		left := e.pending + e.lane.Stall - now
		if left <= 0 { // only then, since the round trip may take a system call
			stall := e.stall()
			if left = e.pending + stall - now; left <= 0 {
				return 0, fmt.Errorf("%w for %v", ErrStall, stall)
			}
		}
		again, err := e.askHost(now)
		if err != nil {
			return 0, err
		}
		wait = min(wait, left, again)
	}
	e.alarm = e.thinAt(now + wait)
	return max(e.alarm-now, 0), nil
}

// stallTrips is the least number of round trips in a stall: a packet that is lost twice
// is repaired after more than three (RFC 9002 section 6.2), and so may be the answer.
const stallTrips = 8

// stall returns for how long nothing may get through.
func (e *epoch) stall() time.Duration {
	return max(e.lane.Stall, stallTrips*e.stream.RTT().Round(time.Millisecond))
}

// send writes a frame, unless the carrier takes nothing of it for a stall. Each quarter of
// one the host is asked whether the path has become too narrow.
func (e *epoch) send(frame []byte) error {
	quarter := e.lane.Stall / 4
	var idle time.Duration
	for first := true; ; first = false {
		if err := e.stream.SetWriteDeadline(time.Now().Add(quarter)); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		n, err := e.stream.Write(frame)
		frame, idle = frame[n:], idle+quarter
		if n > 0 && !first { // room that was not there before: the other end acknowledges
			idle = 0
			e.restartWait()
		}
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("write: %w", err)
		case e.stream.Narrowed():
			return fmt.Errorf("write: %w", ErrPath)
		case idle >= e.stall():
			return fmt.Errorf("write: %w for %v", ErrStall, idle)
		}
	}
}

// askHost asks the host about the path, once when nothing got through for a quarter of
// a stall. It returns when to do so, or ErrPath.
func (e *epoch) askHost(now time.Duration) (wait time.Duration, err error) {
	if e.asked == e.pending {
		return time.Hour, nil
	}
	if wait = e.pending + e.lane.Stall/4 - now; wait > 0 {
		return wait, nil
	}
	if e.asked = e.pending; e.stream.Narrowed() {
		return 0, ErrPath
	}
	return time.Hour, nil
}

// noteEnd asks the tunnel to check the path MTU after a stall.
func (e *epoch) noteEnd(err error) {
	if errors.Is(err, ErrPath) || errors.Is(err, tunnel.ReasonStalled) && e.pending != 0 {
		e.stream.Suspect()
	}
}

// weigh tells the budget what the epoch holds, if that has changed. mu is held.
func (e *epoch) weigh() {
	l, m := e.lane, e.codec.Memory()
	m.Received += int(e.buffered.Load()) + l.flows.held()
	if m != e.weight {
		e.weight = m
		l.Budget.Hold(l.Class, m)
	}
}
