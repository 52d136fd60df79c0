package replay

import (
	"encoding/binary"
	"time"

	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// A Link is what two gateways are connected over, from before the capture began. It loses
// nothing. The gateway beside the clients has called.
type Link struct {
	Carrier   tunnel.Carrier
	IPv6      bool
	RTT       time.Duration // which says how much may go in thin datagrams, and delays nothing
	Keepalive time.Duration // as configured, where a path allows no more; 0 for none
	Stall     time.Duration
	Datagrams bool // thin ones, over QUIC
	Repeat    bool // QUIC's small packets go twice
}

// never is later than any time.
const never time.Duration = 1<<63 - 1

// A link is a carrier, and what the two ends of a lane do to use it, as an epoch of the engine
// does. It goes by the sizes of frames alone, so that each rival can have one too.
type link struct {
	carrier
	stall    time.Duration
	ends     [2]*thin.End     // by the Direction that they send in; nil without datagrams
	frames   [2]uint64        // sent
	reportAt [2]time.Duration // when a frame has to tell of those that came on the stream
	out      thin.Output      // scratch
	blank    []byte           // scratch
}

// A cargo is a frame to a link.
type cargo struct {
	size    int  // bytes
	length  int  // those of them that a datagram leaves out
	packets int  // in it
	split   bool // split is set if the sender decides by itself when an acknowledgement is overdue.
	asks    bool // see aggregate.Merger.Asks
}

func newLink(cfg *Config) *link {
	l := &link{carrier: newCarrier(cfg), reportAt: [2]time.Duration{never, never}}
	if c := cfg.Link; c != nil {
		l.stall = c.Stall
		if c.Carrier == tunnel.QUIC && c.Datagrams {
			end := thin.Config{RTT: func() time.Duration { return c.RTT }}
			l.ends = [2]*thin.End{thin.New(end), thin.New(end)}
		}
	}
	return l
}

// answerAt returns when a frame is due in a direction for the datagrams that came, or never.
func (l *link) answerAt(d Direction) time.Duration {
	if l.ends[d] != nil {
		if at, ok := l.ends[d].AnswerAt(); ok {
			return at
		}
	}
	return never
}

// dueAt returns when a frame is due in a direction, with packets or without, or never.
func (l *link) dueAt(d Direction) time.Duration { return min(l.answerAt(d), l.reportAt[d]) }

// send carries a frame, and returns what its own packets cost.
func (l *link) send(d Direction, now time.Duration, f cargo) (bytes int) {
	l.advance(now)
	l.reportAt[d] = never
	if datagram, more := l.choose(d, now, f); datagram {
		bytes = l.datagram(d, now, f.size-f.length)
	} else {
		bytes = l.stream(d, now, f.size+more)
		if f.packets > 0 && l.stall > 0 {
			l.reportAt[1-d] = min(l.reportAt[1-d], now+l.stall/4)
		}
	}
	if f.packets == 0 {
		l.ways[d].BytesAcks += uint64(bytes)
	}
	return bytes
}

// choose passes a blank frame of f's size from one end to the other. It reports whether that
// was a datagram, and else how many bytes went on the stream before it.
func (l *link) choose(d Direction, now time.Duration, f cargo) (datagram bool, more int) {
	from, to := l.ends[d], l.ends[1-d]
	if from == nil {
		return false, 0
	}
	const least = 4 // a frame's digest
	n := min(max(f.size-f.length, least), thin.MaxPayload+1)
	l.blank = append(binary.AppendUvarint(l.blank[:0], uint64(n)<<1), make([]byte, n)...)
	l.out.Datagrams, l.out.Stream = l.out.Datagrams[:0], l.out.Stream[:0]
	if f.split && !f.asks {
		from.Send(&l.out, now, l.blank, f.packets, thin.NoAsk)
	} else {
		from.Write(&l.out, now, l.blank, f.packets, f.asks)
	}
	l.frames[d]++
	datagram = len(l.out.Datagrams) > 0
	if datagram {
		to.Receive(now, l.out.Datagrams[0])
		_, _ = to.Next() // neither this nor Skip fails on what an End wrote
	}
	for skipped := len(l.out.Stream); skipped > 0; more += skipped {
		skipped, _ = to.Skip(now, l.out.Stream[more:])
	}
	to.Rebuilt(now, f.packets > 0, l.frames[1-d])
	return datagram, more
}
