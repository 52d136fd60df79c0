package lane

import (
	"maps"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A Sum adds up the counters of many lanes. It counts messages by kind instead of by topic, so its
// size does not depend on the traffic. The zero value is ready to use.
type Sum struct {
	totals          Totals
	epochs, dropped uint64
	messages        map[status.MessageKind]uint64
}

// add adds the counters of a lane.
func (s *Sum) add(l statusSource) {
	if s.messages == nil {
		s.messages = map[status.MessageKind]uint64{}
	}
	l.Totals(func(t Totals) {
		for key, e := range t.Sent.Messages {
			s.messages[l.messageKind(key)] += e.Messages
		}
		t.Sent.Messages = nil
		s.totals.Add(&t)
	})
	s.epochs += l.Health.Epochs()
	s.dropped += l.Dropped
}

// Clone returns an independent copy.
func (s *Sum) Clone() Sum {
	c := Sum{epochs: s.epochs, dropped: s.dropped, messages: maps.Clone(s.messages)}
	c.totals.Add(&s.totals)
	return c
}

// Snapshot presents the sum as a lane of the given class. It shares memory with s.
func (s *Sum) Snapshot(class tunnel.Class) *Snapshot {
	counters := counterStatus(class, &s.totals.Sent)
	counters.Waits = s.totals.Waits
	counters.Epochs = s.epochs
	counters.Dropped = s.dropped
	counters.Messages = s.messages
	return &Snapshot{Totals: s.totals, Status: counters}
}
