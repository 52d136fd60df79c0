//go:build linux

package twins

import (
	"slices"
	"sync"
	"time"
)

// An entry says when the message with a number was sent or has arrived.
type entry struct {
	number int
	at     time.Time
}

// A journal lists messages in the order of their times. The zero value is ready, and is safe for concurrent use.
type journal struct {
	mu      sync.Mutex
	entries []entry
}

func (j *journal) add(number int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, entry{number, time.Now()})
}

// since returns the entries from a time on.
func (j *journal) since(begin time.Time) []entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.entries), func(e entry) bool { return e.at.Before(begin) })
}

// journals holds a journal for each topic. The zero value is ready, and is safe for concurrent use.
type journals struct{ byTopic sync.Map }

func (all *journals) of(topic string) *journal {
	j, _ := all.byTopic.LoadOrStore(topic, new(journal))
	return j.(*journal)
}

// A flow is a sequence of messages between one device and the application.
type flow struct {
	name          string
	sent, arrived *journal
	// acknowledged lists the messages whose delivery the broker has confirmed. It is nil at QoS 0, and for commands.
	acknowledged *journal
	// atMostOnce is set if MQTT does not allow a message to arrive twice.
	atMostOnce bool
}

// worksSince reports whether a message has arrived that was sent after a time.
func (f *flow) worksSince(at time.Time) bool {
	sent := f.sent.since(at)
	return len(sent) > 0 &&
		slices.ContainsFunc(f.arrived.since(at), func(e entry) bool { return e.number >= sent[0].number })
}

// addTo counts what has become of the messages that were sent between two times. The flow must have worked.
func (f *flow) addTo(o *Outcome, begin, end time.Time) {
	copies := map[int]int{}
	last := begin
	for _, e := range f.arrived.since(begin) {
		copies[e.number]++
		o.Silence = max(o.Silence, e.at.Sub(last))
		last = e.at
	}
	acknowledged := map[int]bool{}
	if f.acknowledged != nil {
		for _, e := range f.acknowledged.since(begin) {
			acknowledged[e.number] = true
		}
	}
	first := f.arrived.since(time.Time{})[0].number // A device misses the commands from before its first subscription.
	for _, e := range f.sent.since(begin) {
		if e.number < first || e.at.After(end) {
			continue
		}
		o.Sent++
		switch n := copies[e.number]; {
		case n == 0 && acknowledged[e.number], n > 1 && f.atMostOnce:
			o.Violations++
		case n == 0:
			o.Lost++
		}
	}
}
