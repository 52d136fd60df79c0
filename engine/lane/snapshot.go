package lane

import (
	"strconv"
	"unicode/utf8"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/lane/topics"
	"sheaf/engine/status"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// A statusSource gives access to the counters of a running lane.
type statusSource struct {
	Class    tunnel.Class
	Registry *parsers.Registry
	Counters *counters
	Health   *healthState
	// Totals passes the parts of the lane's totals to visit. Their maps are borrowed until visit returns,
	// and must not be modified.
	Totals func(visit func(Totals))
	// Dropped and DroppedBytes count the packets that the lane's queue has dropped, and the peer's that came too late.
	Dropped, DroppedBytes uint64
	// OmitTopics is as in [status.Selection].
	OmitTopics bool
}

// A Snapshot is a copy of a lane's counters and state.
type Snapshot struct {
	Totals
	Status status.Lane
	// Content sums what the topics of each tunnel.Direction are a part of. It has no framing.
	Content [2]topics.Total
}

// Snapshot describes the lane. The fault says why it is down, and is nil if it is up.
func (l statusSource) Snapshot(fault error) *Snapshot {
	s := new(Snapshot)
	l.Totals(func(t Totals) { s.Add(&t) })
	s.Status = l.status(&s.Sent, fault)
	s.Status.Waits = s.Waits
	if !l.OmitTopics {
		received, total := l.Counters.Topics.Snapshot()
		s.Status.ReceivedEvents = l.events(received)
		s.Content[tunnel.Received] = total
	}
	s.Content[tunnel.Sent] = topics.SentTotal(&s.Sent)
	return s
}

// status describes the lane, given the totals of what it has sent.
func (l statusSource) status(sent *aggregate.Stats, fault error) status.Lane {
	s := counterStatus(l.Class, sent)
	waits := &l.Counters.waits
	s.Epochs = l.Health.Epochs()
	s.Ends = l.Health.history()
	s.P50, s.P99 = min(waits.percentile(50), sent.Longest), min(waits.percentile(99), sent.Longest)
	s.Dropped = l.Dropped
	s.DroppedBytes = l.DroppedBytes
	if err := l.Health.LastError(); err != nil {
		s.Ended = err.Error()
	}
	s.Up = fault == nil
	if fault != nil {
		s.Fault = fault.Error()
	}
	s.Messages = map[status.MessageKind]uint64{}
	for key, e := range sent.Messages {
		s.Messages[l.messageKind(key)] += e.Messages
	}
	s.Events = l.events(sent.Messages)
	return s
}

// events returns the highest-ranking topics.
func (l statusSource) events(all map[aggregate.EventKey]*aggregate.EventStats) (list []status.Event) {
	hasEvicted := false
	for key, e := range all {
		hasEvicted = hasEvicted || key.Rest
		kind := l.messageKind(key)
		list = append(list, status.Event{
			Protocol:    kind.Protocol,
			Encrypted:   l.Registry.Encrypted(key.Protocol),
			Message:     kind.Message,
			Event:       eventText(key.Event),
			Rest:        key.Rest,
			Messages:    e.Messages,
			BytesIn:     e.BytesIn,
			BytesOut:    e.BytesOut,
			LinkPackets: e.LinkPackets,
		})
	}

	list = status.TopEvents(list)
	for i := range list {
		list[i].IsLowerBound = hasEvicted && list[i].Event != ""
	}
	return list
}

func (l statusSource) messageKind(key aggregate.EventKey) status.MessageKind {
	return status.MessageKind{
		Protocol: l.Registry.Name(key.Protocol),
		Message:  l.Registry.MessageName(key.Protocol, key.Name),
	}
}

// counterStatus converts the encoder's counters, apart from those of messages.
func counterStatus(class tunnel.Class, sent *aggregate.Stats) status.Lane {
	s := status.Lane{
		Class: class.String(), Packets: sent.Packets, Waited: sent.Waited, Longest: sent.Longest,
		Verbatim: sent.Verbatim, Contexts: sent.Contexts, Evicted: sent.Evicted, TLS: tlsStatus(&sent.TLS),
		Flushes: map[string]uint64{}, Hits: map[string]uint64{}, Where: map[string]status.WhereTotal{},
	}
	for _, r := range aggregate.Reasons() {
		s.Flushes[r.String()] = sent.Flush(r)
	}
	for h := range aggregate.NumHits {
		s.Hits[h.String()] = sent.Hits[h]
	}
	for p := range aggregate.NumParts {
		s.Where[p.String()] = status.WhereTotal{BytesIn: sent.In[p], BytesOut: sent.Out[p]}
	}
	return s
}

// tlsStatus converts the TLS counters of a lane.
func tlsStatus(s *seal.Stats) status.TLS {
	out := status.TLS{
		Connections: s.Connections, Records: s.Records, Bytes: s.Bytes,
		Carried: make(map[string]uint64), Suites: s.SuiteNames(),
	}
	for why := range seal.NumCarried {
		out.Carried[why.String()] = s.Carried[why]
	}
	return out
}

// eventText returns a topic as text, quoted if it is not valid UTF-8.
func eventText(event string) string {
	if utf8.ValidString(event) {
		return event
	}
	return strconv.Quote(event)
}

// A detail says whether a copy of the counters lists the topics, or only their sums by message type.
type detail string

const (
	withTopics    detail = "topics"
	withoutTopics detail = "sums"
)

// Snapshot returns the counters of all epochs. If the current epoch is still busy with
// a frame when timeout is closed, its most recently copied counters are used, which list no topics.
func (l *Lane) Snapshot(timeout <-chan struct{}) *Snapshot {
	return l.source(timeout, withTopics).Snapshot(l.Fault(l.Clock()))
}

// BriefSnapshot is like Snapshot, but lists no topics.
func (l *Lane) BriefSnapshot(timeout <-chan struct{}) *Snapshot {
	return l.source(timeout, withoutTopics).Snapshot(l.Fault(l.Clock()))
}

// AddTo adds the lane's counters to a sum. It waits for a busy lane as Snapshot does.
func (l *Lane) AddTo(sum *Sum, timeout <-chan struct{}) {
	sum.add(l.source(timeout, withoutTopics))
}

func (l *Lane) source(timeout <-chan struct{}, d detail) statusSource {
	s := statusSource{
		Class: l.Class, Registry: l.Codec.Registry, Counters: &l.counters, Health: &l.health,
		Totals:     func(visit func(Totals)) { l.visitTotals(timeout, d, visit) },
		OmitTopics: d == withoutTopics,
	}

	s.Dropped, s.DroppedBytes = l.Queue.Drops()
	s.Dropped += l.expired.Load()
	s.DroppedBytes += l.expiredBytes.Load()
	return s
}

// visitTotals passes the totals of the ended epochs to visit, and then those of the current one.
// Their maps are borrowed until visit returns, and must not be modified.
func (l *Lane) visitTotals(timeout <-chan struct{}, d detail, visit func(Totals)) {
	l.mu.Lock()
	e := l.current
	visit(l.endedTotals(d))
	l.mu.Unlock()

	if e != nil {
		if t := e.recount(timeout, d); t != nil {
			visit(*t)
		}
	}
}

// endedTotals returns a shallow copy of the totals of the ended epochs. The caller holds mu.
func (l *Lane) endedTotals(d detail) Totals {
	ended := l.totals
	if d == withoutTopics {
		ended.Sent = l.kinds.WithoutTopics(&l.totals.Sent)
	}
	return ended
}

// recount returns the epoch's counters, or e.counted if the epoch is busy until timeout is closed.
func (e *epoch) recount(timeout <-chan struct{}, d detail) *Totals {
	if e.mu.TryLock() {
		defer e.mu.Unlock()
		return e.count(d)
	}

	// The epoch is busy. Callers share one wait for mu, so that their timeouts do not pile up goroutines.
	select {
	case <-timeout:
		return e.counted.Load()
	case result := <-e.counting.DoChan(string(d), func() (any, error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.count(d), nil
	}):
		return result.Val.(*Totals)
	}
}

// count returns a copy of the epoch's counters, which must not be modified. It also refreshes e.counted, without
// topics, because no budget covers that memory. The caller holds mu.
func (e *epoch) count(d detail) *Totals {
	sent := e.kinds.WithoutTopics(e.codec.Merger.Stats())
	brief := e.tally.Totals(&sent, e.core.DatagramStats())
	e.counted.Store(brief)
	if d == withoutTopics {
		return brief
	}
	return e.totals()
}

// totals returns a copy of the epoch's counters. The caller holds mu.
func (e *epoch) totals() *Totals {
	return e.tally.Totals(e.codec.Merger.Stats(), e.core.DatagramStats())
}
