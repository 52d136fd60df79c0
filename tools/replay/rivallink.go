package replay

import (
	"encoding/binary"
	"time"

	"sheaf/engine/lane/thin"
)

// A rivalLink is a carrier for frames of which only the sizes are known. A rival has no codec, so it
// cannot drive the lane core. It sends when sheaf does, and package thin chooses its datagrams.
type rivalLink struct {
	*carrier
	ends   [2]*thin.End // ends is indexed by the Direction in which they send. They are nil without datagrams.
	frames [2]uint64    // frames counts those that were sent in each Direction.
	out    thin.Output  // out and blank are scratch space.
	blank  []byte
}

// A rivalFrame describes the frame that a rival builds from the packets of one of sheaf's frames.
type rivalFrame struct {
	size, packets int
	asks          bool // asks is set if the frame requests an acknowledgement.
}

func newRivalLink(cfg *Config) *rivalLink {
	l := &rivalLink{carrier: newCarrier(cfg)}
	if cfg.Link.hasDatagrams() {
		end := thin.Config{RTT: func() time.Duration { return l.RTT }}
		l.ends = [2]*thin.End{thin.New(end), thin.New(end)}
	}
	return l
}

// owesAnswer reports whether a datagram waits for an acknowledgement in the given direction.
func (l *rivalLink) owesAnswer(d Direction) bool {
	if l.ends[d] == nil {
		return false
	}
	_, owed := l.ends[d].AnswerAt()
	return owed
}

// peerAwaitsAnswer reports whether the next frame in the given direction answers a request.
func (l *rivalLink) peerAwaitsAnswer(d Direction) bool {
	return l.ends[d] != nil && l.ends[d].PeerAwaitsAnswer()
}

// send counts a frame.
func (l *rivalLink) send(d Direction, now time.Duration, f rivalFrame) {
	l.advance(now)
	if datagram, before := l.choose(d, now, f); datagram {
		l.datagram(d, now, f.size)
	} else {
		l.stream(d, now, before+f.size)
	}
}

// choose passes a blank frame of f's size from one end to the other. It reports whether that was a
// datagram. If not, it returns the size of the marks and repeated frames that preceded it on the stream.
func (l *rivalLink) choose(d Direction, now time.Duration, f rivalFrame) (datagram bool, before int) {
	from, to := l.ends[d], l.ends[1-d]
	if from == nil {
		return false, 0
	}
	const digestSize = 4 // No frame is shorter than its digest.
	n := min(max(f.size, digestSize), thin.MaxPayload+1)
	l.blank = append(binary.AppendUvarint(l.blank[:0], uint64(n)<<1), make([]byte, n)...)
	l.out.Datagrams = l.out.Datagrams[:0]
	l.out.Stream = l.out.Stream[:0]
	from.Write(&l.out, now, l.blank, f.packets, f.asks)
	l.frames[d]++
	datagram = len(l.out.Datagrams) > 0
	if datagram {
		to.Receive(now, l.out.Datagrams[0])
		_, _ = to.Next() // Neither Next nor Skip fails on what an End has written.
	}
	for skipped := len(l.out.Stream); skipped > 0; before += skipped {
		skipped, _ = to.Skip(now, l.out.Stream[before:])
	}
	to.Rebuilt(now, f.packets > 0, l.frames[1-d])
	return datagram, before
}
