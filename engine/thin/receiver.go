package thin

import (
	"fmt"
	"time"

	"sheaf/engine/wire"
)

// minReorder is how long a frame that was overtaken is waited for, beyond an eighth of a
// round trip (RFC 9002 section 6.1.2): one on the stream has the longer way through its host.
const minReorder = 2 * time.Millisecond

// A receiver is the half of an End that reads.
type receiver struct {
	rebuilt  uint64           // frames of the peer
	position uint64           // number of the last one that the stream had, or skipped
	early    [Window]Datagram // those that wait for their turn, by their numbers
	highest  uint64           // of the numbers of datagrams
	gapSince time.Duration    // since when the next frame is waited for, while highest is beyond it
	missed   uint64           // number of the frame that the peer was last told was overtaken
	thin     bool             // the frame at hand came in a datagram
	frame    []byte           // scratch
	owed     debt
}

// A debt is what came that no frame has acknowledged yet.
type debt struct {
	due              bool
	at               time.Duration // by when a frame has to, if due
	surely           bool          // some of it came on the stream
	datagrams, bytes int
}

func (d *debt) by(at time.Duration) {
	if !d.due || at < d.at {
		d.due, d.at = true, at
	}
}

// AnswerAt returns by when a frame has to be written for the datagrams that came.
func (e *End) AnswerAt() (at time.Duration, ok bool) { return e.owed.at, e.owed.due }

// Skip looks at the next bytes of the stream, one at least, borrowed for the call. It
// returns 0 where they begin the frame whose turn it is, and else how many to pass over:
// a mark, or a frame that came in a datagram. The error is wire.ErrShort where more bytes
// are needed, or matches wire.ErrFrame.
func (e *End) Skip(now time.Duration, b []byte) (n int, err error) {
	e.thin = false
	switch {
	case b[0] == markSkip || b[0] == markLack:
		return e.mark(now, b)
	case e.position == e.rebuilt:
		return 0, nil
	}
	if _, n, err = wire.ParseFrame(b); err == nil {
		e.position++
		e.stats.BytesTwice += uint64(n)
		e.owed.by(now + Hold) // once more, perhaps: the peer has not heard of it
		e.owed.surely = true
	}
	return n, err
}

// mark heeds the mark that b begins with, and returns its length.
func (e *End) mark(now time.Duration, b []byte) (int, error) {
	v, n, err := parseMark(b)
	switch {
	case err != nil:
		return 0, err
	case b[0] == markSkip && v > e.rebuilt-e.position:
		return 0, fmt.Errorf("%w: the stream skips %d frames, of which %d came", wire.ErrFrame, v, e.rebuilt-e.position)
	case b[0] == markSkip:
		e.position += v
	case v == 0 || v-1 > e.written:
		return 0, fmt.Errorf("%w: frame %d is said to be lacking, of %d", wire.ErrFrame, v, e.written)
	default:
		e.acknowledge(v - 1)
		if v > e.streamed { // else the stream is late, and no datagram lost
			e.waryUntil = now + wary
		}
		if v <= e.written {
			e.lacked = v
		}
	}
	return n, nil
}

// Receive keeps a datagram of the peer, with its payload, until its turn. One that is
// late, or beyond the Window, is dropped.
func (e *End) Receive(now time.Duration, d Datagram) {
	if d.Number <= e.rebuilt || d.Number > e.rebuilt+Window {
		return
	}
	if e.highest <= e.rebuilt {
		e.gapSince = now
	}
	e.highest = max(e.highest, d.Number)
	e.early[d.Number%Window] = d
}

// turn returns the datagram whose turn it is, if it is there.
func (r *receiver) turn() (Datagram, bool) {
	d := r.early[(r.rebuilt+1)%Window]
	return d, d.Number == r.rebuilt+1
}

// Next returns the frame whose turn it is, if a datagram has brought it, else nil. It is
// borrowed until the next call. The error matches wire.ErrFrame.
func (e *End) Next() ([]byte, error) {
	d, ok := e.turn()
	if !ok {
		return nil, nil
	}
	e.frame, e.thin = appendFrame(e.frame[:0], d), true
	if _, n, err := wire.ParseFrame(e.frame); err != nil || n != len(e.frame) {
		return nil, fmt.Errorf("%w: a datagram of %d bytes is not one frame", wire.ErrFrame, len(d.Payload))
	}
	return e.frame, nil
}

// Rebuilt notes that the frame was rebuilt at which Skip or Next last pointed, whether it
// had packets, and how many of this end's frames it acknowledged in all. It returns the
// number of the next.
func (e *End) Rebuilt(now time.Duration, packets bool, acked uint64) (next uint64) {
	if d, _ := e.turn(); e.thin {
		e.owed.datagrams++
		e.owed.bytes += d.size()
		if e.owed.datagrams >= Window/2 || e.owed.bytes >= maxFlight/2 {
			e.owed.by(now) // before the sender runs out of either
		} else if d.Flags&flagAsks != 0 {
			e.owed.by(now + Hold)
		}
	} else {
		e.position++
		e.owed.surely = e.owed.surely || packets
	}
	e.rebuilt++
	e.early[e.rebuilt%Window], e.gapSince = Datagram{}, now
	e.acknowledge(acked)
	return e.rebuilt + 1
}

// overtakenAt returns when the peer is to be told that the next frame is lacking, or never.
func (e *End) overtakenAt() time.Duration {
	if _, there := e.turn(); there || e.highest <= e.rebuilt || e.missed > e.rebuilt {
		return never
	}
	return e.gapSince + e.rtt()/8 + minReorder
}
