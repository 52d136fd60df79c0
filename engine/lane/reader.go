package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/wire"
	"sheaf/internal/base/rawcall"
	"sheaf/tunnel"
)

// The size of a read starts at minRead bytes, and doubles whenever that many arrive.
const minRead, maxRead = 2 << 10, 64 << 10

// worstByteTime is about the CPU time that the decoder's work limit allows for a byte of a frame.
const worstByteTime = 500 * time.Nanosecond

// After a frame that took longDecode, the readers pause for decodePause. On a single core, the gateway would otherwise
// send nothing until it has decoded all frames that wait.
const (
	longDecode  = 10 * time.Millisecond
	decodePause = time.Millisecond
)

// readStream decodes and delivers the stream's frames until the stream or ctx ends.
func (e *epoch) readStream(ctx context.Context) error {
	var held []byte         // held is the start of an incomplete frame.
	var since time.Duration // since is when it began to arrive.
	size := minRead
	for {
		held = slices.Grow(held, size)
		n, err := e.stream.Read(held[len(held):][:size])
		held = held[:len(held)+n]
		if n == size && n < maxRead {
			size *= 2
		}
		e.buffered.Store(int64(cap(held)))

		rest := held
		for len(rest) > 0 {
			e.expanding <- struct{}{}
			used, err := e.expand(ctx, rest, true)
			if err == nil {
				err = e.expandDatagrams(ctx)
			}
			<-e.expanding
			if errors.Is(err, wire.ErrShort) {
				break // The rest of the frame has yet to arrive.
			}
			if err != nil {
				return err
			}
			rest = rest[used:]
		}

		now := e.lane.Clock()
		beganInThisRead := len(rest) <= n
		arrivesSlowly := n > 0 && now-since > e.lane.Stall/4
		if beganInThisRead {
			since = now
		} else if arrivesSlowly {
			e.postponeStall() // The acknowledgement may be behind this frame.
		}

		held = held[:copy(held, rest)]
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
	}
}

// throttle waits until the peer is within its CPU allowance. The stream is not read
// meanwhile, so flow control slows the peer down. It fails if ctx has ended.
func (e *epoch) throttle(ctx context.Context) error {
	l := e.lane
	wait := l.Meter.Throttle(l.Clock(), l.Class)
	if e.decodeTook >= longDecode {
		wait = max(wait, decodePause)
		e.decodeTook = 0
	}

	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// expand decodes the record or frame at the start of b, delivers its packets and returns its length.
// The caller holds the expanding lock.
func (e *epoch) expand(ctx context.Context, b []byte, streamed bool) (int, error) {
	if err := e.throttle(ctx); err != nil {
		return 0, err
	}
	packets, n, err := e.decode(b, streamed)
	if err == nil {
		e.deliver(packets)
	}
	return n, blame(err)
}

// blame attributes a decoding error to the peer, and adds the reason that it will be sent.
func blame(err error) error {
	if err == nil || errors.Is(err, wire.ErrShort) || errors.Is(err, ErrOwn) {
		return err
	}

	reason := tunnel.ReasonMalformed
	switch {
	case errors.Is(err, aggregate.ErrDigest):
		reason = tunnel.ReasonCorrupt
	case errors.Is(err, aggregate.ErrLimit):
		reason = tunnel.ReasonLimit
	}
	return fmt.Errorf("%w: %w: %w", ErrPeer, reason, err)
}

// decode handles the record or frame at the start of b. A frame's packets are borrowed until the next call.
func (e *epoch) decode(b []byte, streamed bool) (packets [][]byte, n int, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.recover(&err)

	rawcall.Worked(time.Duration(len(b)) * worstByteTime) // A long frame must be preemptible from its start.
	began := e.lane.Clock()
	if streamed {
		n, err = e.takeRecord(began, b)
		if n > 0 || err != nil {
			e.lane.Meter.ChargeCPU(began, e.lane.Clock())
			return nil, n, err
		}
	}

	packets, n, err = e.codec.Expander.Expand(b)
	now := e.lane.Clock()
	e.lane.Meter.ChargeCPU(began, now)
	rawcall.Worked(now - began)
	e.decodeTook = now - began
	e.chargeMemory()
	if err != nil {
		return packets, n, err
	}

	frame := lanecore.Frame{Size: n, Packets: len(packets), Datagram: !streamed}
	e.countReceived(now, frame, packets)
	if needsPoll := e.core.Decoded(now, frame); needsPoll {
		e.wake()
	}
	if e.datagrams != nil {
		e.datagrams.Expect(e.core.Expected())
	}

	packets = e.dropExpired(now, frame, packets)
	if len(packets) == 0 && e.split.agreed {
		e.lane.Split.Receive(now, nil, nil) // Split mode waits for the end of each frame, and Deliver is not called.
	}
	return packets, n, nil
}

// dropExpired removes and counts the packets of a frame that an outage has made too old. The caller holds mu.
func (e *epoch) dropExpired(now time.Duration, f lanecore.Frame, packets [][]byte) [][]byte {
	fresh, bytes := e.core.Expire(now, f, packets)
	if bytes > 0 {
		e.lane.expired.Add(uint64(len(packets) - len(fresh)))
		e.lane.expiredBytes.Add(uint64(bytes))
	}
	return fresh
}
