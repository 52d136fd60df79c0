package lane

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// read rebuilds what the peer sends until the stream ends, or ctx.
func (e *epoch) readStream(ctx context.Context) error {
	var held []byte         // the beginning of a frame
	var since time.Duration // when that came
	buf := make([]byte, 1<<16)
	for {
		n, err := e.stream.Read(buf)
		held = append(held, buf[:n]...)
		e.buffered.Store(int64(cap(held) + cap(buf)))
		rest := held
		for len(rest) > 0 {
			e.expanding <- struct{}{}
			used, err := e.expand(ctx, rest, true)
			if err == nil {
				err = e.expandDatagrams(ctx)
			}
			<-e.expanding
			if errors.Is(err, wire.ErrShort) {
				break
			}
			if err != nil {
				return err
			}
			rest = rest[used:]
		}
		if now := e.lane.Clock(); len(rest) <= n {
			since = now
		} else if n > 0 && now-since > e.lane.Stall/4 {
			e.restartWait() // word of this end's frames is behind one that comes slowly
		}
		held = held[:copy(held, rest)]
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
	}
}

// awaitTurn waits until the peer is within its share of the processor again, and returns
// why ctx has ended, if it has. The stream is not read meanwhile, which holds the peer up.
func (e *epoch) awaitTurn(ctx context.Context) error {
	l := e.lane
	if wait := l.Meter.Throttle(l.Clock(), l.Class); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// expand takes the frame at the start of b, of the stream or of a datagram, hands its
// packets out and returns its length. The caller is expanding.
func (e *epoch) expand(ctx context.Context, b []byte, streamed bool) (int, error) {
	if err := e.awaitTurn(ctx); err != nil {
		return 0, err
	}
	packets, n, err := e.rebuild(b, streamed)
	if err == nil && len(packets) > 0 {
		e.lane.Deliver(packets)
	}
	return n, blame(err)
}

// blame says of an error in a frame whose fault it is, and what the peer is told.
func blame(err error) error {
	if err == nil || errors.Is(err, wire.ErrShort) || errors.Is(err, ErrOwn) {
		return err
	}
	return fmt.Errorf("%w: %w: %w", ErrPeer, frameReason(err), err)
}

// recover turns a panic of the codec into an error: what a peer sends must not end the
// gateway, whatever is wrong with this program.
func (e *epoch) recover(err *error) {
	if r := recover(); r != nil {
		e.lane.Log.Debug("panic", "value", r, "stack", string(debug.Stack()))
		*err = fmt.Errorf("%w: %v", ErrOwn, r)
	}
}

// rebuild expands the frame at the start of b and accounts for it. The packets are
// borrowed until the next one.
func (e *epoch) rebuild(b []byte, streamed bool) (packets [][]byte, n int, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.recover(&err)
	began := e.lane.Clock()
	if streamed {
		if n, err = e.takeEcho(began, b); n == 0 && err == nil && e.thin != nil {
			n, err = e.thin.Skip(began, b)
		}
		if n > 0 || err != nil {
			e.lane.Meter.ChargeCPU(began, e.lane.Clock())
			return nil, n, err
		}
	}
	packets, n, err = e.codec.Expander.Expand(b)
	now := e.lane.Clock()
	e.lane.Meter.ChargeCPU(began, now)
	e.weigh()
	if err != nil {
		return packets, n, err
	}
	e.countFrame(tunnel.Received, n, len(packets) > 0, !streamed)
	e.received.Frames++
	e.received.BytesFrames += uint64(n)
	e.received.Packets += uint64(len(packets))
	before := e.received.Bytes
	for _, p := range packets {
		e.received.Bytes += uint64(len(p))
	}
	e.lane.packetBytes.Add(e.received.Bytes - before)
	e.lane.lastHeard.Store(int64(now))
	if streamed && len(packets) > 0 && e.unreported == 0 {
		e.unreported = now
		e.wake()
	}
	e.progress(now, e.codec.Merger.Stats().Frames-e.codec.Outstanding())
	if e.thin != nil {
		e.datagrams.Expect(e.thin.Rebuilt(now, len(packets) > 0, e.done))
	}
	return packets, n, nil
}

// progress notes how many frames the peer has rebuilt, as it says now. mu is held.
func (e *epoch) progress(now time.Duration, done uint64) {
	switch {
	case done >= e.last:
		e.pending = 0
	case done > e.done:
		e.pending = now
	}
	e.done = done
}
