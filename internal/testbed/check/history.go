package check

import (
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// An Event records that a message was published or received.
type Event struct {
	Hash uint64 // Hash identifies the body.
	At   int64  // At is the Unix time in nanoseconds.
}

// NewEvent returns an event with the current time. The body is borrowed for the
// call.
func NewEvent(body []byte) Event { return Event{xxhash.Sum64(body), time.Now().UnixNano()} }

// A Log records the messages and connection failures of one client.
type Log struct {
	Name    string
	Events  []Event  // Events is in time order. For a publisher, the index is the sequence number.
	InDoubt []int    // InDoubt lists a publisher's unacknowledged sequence numbers.
	Breaks  []string // Breaks lists the errors that ended established connections.
}

// A History holds the logs of all clients of a topic. It assumes that all
// subscriptions precede the first message, and that all bodies differ.
type History struct{ Publishers, Subscribers []Log }

// A message describes a published message.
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

// MovedAgain returns the recovery time after an outage that ended at t.
// Recovery is complete when every subscriber has received a message from every
// publisher. The result is false if that never happened.
func (h History) MovedAgain(t time.Time) (time.Duration, bool) {
	sent := h.messages()
	since := t.UnixNano()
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

// Report compares the received messages with the published ones.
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
		seen := map[*message]bool{}
		newest := make([]int, len(h.Publishers))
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
			case m.inDoubt: // The publisher's next connection may overtake this message.
			case m.seq < newest[m.publisher]:
				c.Disordered++
				fallthrough
			default:
				c.Lost--
			}
			seen[m] = true
			newest[m.publisher] = max(newest[m.publisher], m.seq)
			took := time.Duration(e.At - m.at)
			all = append(all, took)
			last[m] = max(last[m], took)
		}
		r.add(c)
		r.Subscribers = append(r.Subscribers, Subscriber{s.Name, c, s.Breaks})
	}
	r.Latency = NewQuantiles(all)
	r.Last = NewQuantiles(slices.Collect(maps.Values(last)))
	return r
}
