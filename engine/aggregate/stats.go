package aggregate

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/seal"
	"sheaf/parsers"
)

// A Reason says why a frame was written.
type Reason uint8

// The reasons have the same numbers as those of package schedule.
const (
	FlushWindow   Reason = iota // A message had waited for Window, or a blocked sender was waiting for it.
	FlushQuiet                  // A burst had paused for Quiet.
	FlushAck                    // An acknowledgement had reached its maximum delay.
	FlushUrgent                 // A packet was urgent.
	FlushComplete               // All expected copies, acknowledgements or ping responses had arrived.
	FlushFull                   // The frame had reached a size limit.
	FlushAlone                  // No other message was expected within Window.
	FlushPing                   // A keepalive, its response or their ACK had reached its maximum delay.
	FlushEnd                    // The caller had no more packets.
	numReasons
)

func (r Reason) String() string {
	return [...]string{"window", "quiet", "ack", "urgent", "complete", "full", "alone", "ping", "end"}[r]
}

// A Part is a category of traffic whose cost is counted separately.
type Part uint8

const (
	PartFrames   Part = iota // The framing itself: lengths, digests and clocks.
	PartHeaders              // The headers and contexts of segments that carry messages.
	PartAcks                 // Pure ACKs, and messages such as PUBACK.
	PartTopics               // What precedes a message's body: its type, length and topic.
	PartBodies               // The bodies of messages.
	PartVerbatim             // Packets whose headers could not be compressed.
	PartPadding              // The padding for Config.Pad.
	NumParts
)

func (p Part) String() string {
	return [...]string{"frames", "headers", "acknowledgements", "topics", "bodies", "verbatim", "padding"}[p]
}

// Stats holds a Merger's counters. In counts bytes of IP packets, and Out bytes of frames. Out is fractional,
// because arithmetic coding spreads one byte over several parts.
type Stats struct {
	Packets     uint64
	Verbatim    uint64 // Verbatim counts the packets whose headers could not be compressed.
	Refused     uint64 // Refused counts the packets dropped with ErrLength, which are not in Packets.
	Frames      uint64
	BytesIn     uint64
	BytesFrames uint64
	LinkPackets float64 // LinkPackets estimates the link's packets for the frames that are not empty.
	Contexts    uint64  // Contexts counts the flows announced to the peer.
	Evicted     uint64  // Evicted counts the contexts that were given to another flow.
	In          [NumParts]uint64
	Out         [NumParts]float64
	Flushes     [numReasons]uint64
	Waited      time.Duration // Waited is the sum of all packets' times from Add to Flush.
	Longest     time.Duration // Longest is the longest of those times.
	Hits        [NumHits]uint64
	NoHits      uint64 // NoHits counts the spans for which no similar one was found.
	Encrypted   uint64 // Encrypted counts the bytes of encrypted bodies, once per group.
	// Unlike counts the bytes of other bodies that had no similar one, were sent as literals, or shrank by less
	// than a quarter, also once per group.
	Unlike   uint64
	Messages map[EventKey]*EventStats
	TLS      seal.Stats // TLS counts the records that were and were not decrypted.

	parts map[uint64]*EventStats // parts finds a topic by the key that a message's spans share.
}

// Accumulate adds the counters of o to s. s keeps no reference to o.
func (s *Stats) Accumulate(o *Stats) {
	s.Packets += o.Packets
	s.Verbatim += o.Verbatim
	s.Refused += o.Refused
	s.Frames += o.Frames
	s.BytesIn += o.BytesIn
	s.BytesFrames += o.BytesFrames
	s.LinkPackets += o.LinkPackets
	s.Contexts += o.Contexts
	s.Evicted += o.Evicted
	s.NoHits += o.NoHits
	s.Encrypted += o.Encrypted
	s.Unlike += o.Unlike
	s.TLS.Add(&o.TLS)
	s.Waited += o.Waited
	s.Longest = max(s.Longest, o.Longest)

	for i := range o.In {
		s.In[i] += o.In[i]
		s.Out[i] += o.Out[i]
	}
	for i := range o.Flushes {
		s.Flushes[i] += o.Flushes[i]
	}
	for i := range o.Hits {
		s.Hits[i] += o.Hits[i]
	}
	for k, e := range o.Messages {
		s.of(k).add(e)
	}
}

// A Hit is the criterion by which a span found a similar one.
type Hit = codec.Hit

// These are the indexes of Stats.Hits. Package codec describes them.
const (
	HitEvent      = codec.HitEvent
	HitNameLength = codec.HitNameLength
	HitName       = codec.HitName
	HitLength     = codec.HitLength
	HitContent    = codec.HitContent
	NumHits       = codec.NumHits
)

// Flush returns the number of frames that were written for a reason.
func (s *Stats) Flush(r Reason) uint64 { return s.Flushes[r] }

// Reasons returns every Reason.
func Reasons() []Reason {
	r := make([]Reason, numReasons)
	for i := range r {
		r[i] = Reason(i)
	}
	return r
}

// An EventKey identifies a topic and message type in Stats.Messages.
type EventKey struct {
	Protocol parsers.ProtocolID
	Name     uint8
	Event    string // Event is the topic, if the message has one.
	Rest     bool   // Rest marks the sum of the evicted topics, whose Event is empty.
}

// EventStats counts the messages of one topic.
type EventStats struct {
	Messages uint64
	BytesIn  uint64  // BytesIn counts bytes of IP packets. A packet's messages share its headers evenly.
	BytesOut float64 // BytesOut counts bytes of frames in the same way.
	// LinkPackets is its share of Stats.LinkPackets. Those of a frame are divided by BytesOut.
	LinkPackets float64

	mergedInto *EventStats // mergedInto is the Rest entry that took over the counts, if the topic was evicted.
	debit      uint64      // debit is the part of BytesIn that no longer protects the topic from eviction.
}

func (e *EventStats) credit() uint64 { return e.BytesIn - e.debit }

func (e *EventStats) add(o *EventStats) {
	e.Messages += o.Messages
	e.BytesIn += o.BytesIn
	e.BytesOut += o.BytesOut
	e.LinkPackets += o.LinkPackets
}

// maxEvents bounds the number of topics that are counted separately. At the bound, the keptEvents topics with the
// most bytes stay, and the others are added to the Rest of their message type. An evicted topic that returns
// starts from zero. Any topic with more than 1/keptEvents of the bytes from then on stays, however late it began.
const (
	maxEvents  = 1 << 14
	keptEvents = maxEvents / 2
)

// of returns the counters for a topic, adding them if necessary.
func (s *Stats) of(key EventKey) *EventStats {
	if e := s.Messages[key]; e != nil {
		return e
	}

	if s.Messages == nil {
		s.Messages = make(map[EventKey]*EventStats)
	}
	// Only a topic causes eviction, because prune itself calls this method to add the Rest entries.
	if len(s.Messages) >= maxEvents && key.Event != "" {
		s.prune(keptEvents)
	}

	e := &EventStats{}
	s.Messages[key] = e
	return e
}

// KeepTopics adds all but the n heaviest topics to the Rest of their message type, and frees their memory. It serves
// a program that runs for long, and that needs a smaller bound than the built-in one of 16,384 topics.
//
// As in the Misra-Gries algorithm, each call lowers the weight of the remaining topics by that of the heaviest evicted
// one, so old topics cannot keep a new one out for good. Their counters do not change.
func (s *Stats) KeepTopics(n int) {
	if len(s.Messages) <= n {
		return
	}

	debit := s.prune(max(n, 0))
	for k, e := range s.Messages {
		if k.Event != "" {
			e.debit += debit
		}
	}

	// A map keeps its size after deletions, and so does a clone.
	s.Messages = maps.Collect(maps.All(s.Messages))
	s.parts = nil
}

// prune evicts all but the n topics with the most credit, and returns the highest credit among the evicted ones.
func (s *Stats) prune(n int) (evicted uint64) {
	keys := make([]EventKey, 0, len(s.Messages))
	for k := range s.Messages {
		if k.Event != "" {
			keys = append(keys, k)
		}
	}

	slices.SortFunc(keys, func(a, b EventKey) int { // Ties are broken, so that the result is deterministic.
		return cmp.Or(cmp.Compare(s.Messages[b].credit(), s.Messages[a].credit()),
			cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Event, b.Event))
	})

	for _, k := range keys[min(len(keys), n):] {
		rest := s.of(EventKey{Protocol: k.Protocol, Name: k.Name, Rest: true})
		e := s.Messages[k]
		evicted = max(evicted, e.credit())
		rest.add(e)
		*e = EventStats{mergedInto: rest}
		delete(s.Messages, k)
	}

	clear(s.parts)
	return evicted
}
