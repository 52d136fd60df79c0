package check

import (
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// An Event is a message that left a publisher or came to a subscriber.
type Event struct {
	Hash uint64 // of the body
	At   int64  // Unix time in nanoseconds
}

// NewEvent returns the event of a body, borrowed for the call, at this moment.
func NewEvent(body []byte) Event { return Event{xxhash.Sum64(body), time.Now().UnixNano()} }

// A Log is what one client did.
type Log struct {
	Name    string
	Events  []Event  // in order; a publisher's index is the sequence number
	InDoubt []int    // of a publisher: sequence numbers that were not acknowledged
	Breaks  []string // why connections ended that had been in use
}

// A History is the logs of all clients of a topic. The subscribers were there before the
// first message, and no two messages have the same body.
type History struct{ Publishers, Subscribers []Log }

// A message is one that was sent.
type message struct {
	publisher, seq int
	at             int64
	inDoubt        bool
}

// messages returns what was sent, by hash.
func (h History) messages() map[uint64]*message {
	sent := map[uint64]*message{}
	for i, p := range h.Publishers {
		for seq, e := range p.Events {
			sent[e.Hash] = &message{publisher: i, seq: seq, at: e.At}
		}
		for _, seq := range p.InDoubt {
			sent[p.Events[seq].Hash].inDoubt = true
		}
	}
	return sent
}

// MovedAgain returns how long after t, the end of a mishap, every subscriber had got
// another message of every publisher; false if one never did.
func (h History) MovedAgain(t time.Time) (time.Duration, bool) {
	sent, since := h.messages(), t.UnixNano()
	var longest time.Duration
	for _, s := range h.Subscribers {
		heard := map[int]bool{}
		for _, e := range s.Events {
			if e.At < since {
				continue
			}
			if m := sent[e.Hash]; m != nil && !heard[m.publisher] {
				heard[m.publisher] = true
				longest = max(longest, time.Duration(e.At-since))
			}
		}
		if len(heard) < len(h.Publishers) {
			return 0, false
		}
	}
	return longest, true
}

// Report judges the history.
func (h History) Report() *Report {
	r := &Report{}
	sent := h.messages()
	for _, p := range h.Publishers {
		r.Sent += len(p.Events)
		r.InDoubt += len(p.InDoubt)
		r.PublisherBreaks = append(r.PublisherBreaks, p.Breaks...)
	}
	r.Reconnects = len(r.PublisherBreaks)
	var all []time.Duration
	last := map[*message]time.Duration{}
	for _, s := range h.Subscribers {
		c := Counts{Received: len(s.Events), Lost: r.Sent - r.InDoubt, Reconnects: len(s.Breaks)}
		seen, newest := map[*message]bool{}, make([]int, len(h.Publishers))
		for i, e := range s.Events {
			if i > 0 {
				r.Pause = max(r.Pause, time.Duration(e.At-s.Events[i-1].At))
			}
			m := sent[e.Hash]
			switch {
			case m == nil:
				c.Corrupted++
				continue
			case seen[m]:
				c.Duplicated++
				continue
			case m.inDoubt: // its connection broke, and the next one may overtake it
			case m.seq < newest[m.publisher]:
				c.Disordered++
				fallthrough
			default:
				c.Lost--
			}
			seen[m], newest[m.publisher] = true, max(newest[m.publisher], m.seq)
			took := time.Duration(e.At - m.at)
			all, last[m] = append(all, took), max(last[m], took)
		}
		r.add(c)
		r.Subscribers = append(r.Subscribers, Subscriber{s.Name, c, s.Breaks})
	}
	r.Latency, r.Last = NewQuantiles(all), NewQuantiles(slices.Collect(maps.Values(last)))
	return r
}
