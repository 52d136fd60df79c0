package lanecore

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"sheaf/engine/wire"
	"sheaf/parsers/ip"
)

const (
	// tick is the unit of a stamp. A busy lane writes one stamp per tick.
	tick = 200 * time.Millisecond
	// maxTicks keeps the reader's arithmetic from overflowing. It is 27 years.
	maxTicks = math.MaxUint32
	// maxStampLen is the size of the longest stamp that this end writes.
	maxStampLen = 1 + 2*binary.MaxVarintLen32
	// restampAfter bounds how far the clocks can drift apart while perishable packets travel only in datagrams.
	restampAfter = 30 * time.Minute
)

// A stamp is the record that dates the following frames on the stream (SPEC.md 21).
type stamp struct {
	at     time.Duration // at is the writer's time since the start of the epoch.
	maxAge time.Duration // maxAge is the age at which the writer's queue drops a packet.
}

func appendStamp(dst []byte, s stamp) []byte {
	dst = binary.AppendUvarint(append(dst, wire.RecordStamp), uint64(min(s.at/tick, maxTicks)))
	return binary.AppendUvarint(dst, uint64(min((s.maxAge+tick-1)/tick, maxTicks)))
}

// parseStamp parses the stamp at the start of b, which is borrowed, and returns its length. The error is
// [wire.ErrShort] or matches [wire.ErrFrame].
func parseStamp(b []byte) (s stamp, n int, err error) {
	n = 1
	for _, field := range [...]*time.Duration{&s.at, &s.maxAge} {
		ticks, size := binary.Uvarint(b[n:])
		switch {
		case size == 0:
			return stamp{}, 0, wire.ErrShort
		case size < 0, ticks > maxTicks:
			return stamp{}, 0, fmt.Errorf("%w: a stamp's number has more than 32 bits", wire.ErrFrame)
		}
		*field = time.Duration(ticks) * tick
		n += size
	}
	return s, n, nil
}

// isPerishable reports whether a packet must not be delivered late. TCP discards by itself what it no longer needs,
// and its connections resume sooner with the segments from before an outage.
func isPerishable(packet []byte) bool {
	var h ip.Header
	return h.Parse(packet) != nil || h.Proto != ip.TCP
}

// A stamper decides when the stream needs a stamp. Only frames with perishable packets cause any.
type stamper struct {
	began     time.Duration // began is the start of the epoch.
	lastFrame uint64        // lastFrame is the last frame with a perishable packet.

	hasWritten bool
	written    time.Duration // written is the time in the last stamp.
	// isOwed is set if the peer needs a stamp to compare the clocks, even without a frame on the stream.
	isOwed bool
}

// sent records a frame with a perishable packet.
func (s *stamper) sent(now time.Duration, frame uint64) {
	s.lastFrame = frame
	s.isOwed = s.isOwed || now-s.began-s.written >= restampAfter
}

// outageEnded makes a timely stamp follow the late ones. The peer could otherwise take the equal delays of two
// outages for a difference between the clocks.
func (s *stamper) outageEnded(acked uint64) { s.isOwed = s.isOwed || s.lastFrame > acked }

// next returns the time for a stamp ahead of a poll's frames, if one is needed. Any frame that the peer has not
// acknowledged may be among them, because lost datagrams move to the stream.
func (s *stamper) next(now time.Duration, usesStream bool, acked uint64) (at time.Duration, ok bool) {
	at = (now - s.began).Truncate(tick)
	isCurrent := s.hasWritten && at == s.written
	mayCarryPerishable := usesStream && s.lastFrame > acked
	isNeeded := s.isOwed || (mayCarryPerishable && !isCurrent)
	if !isNeeded {
		return 0, false
	}

	s.hasWritten = true
	s.written = at
	s.isOwed = false
	return at, true
}
