// Package topics counts the topics that a lane receives. A frame does not name them, so a [Scanner]
// parses the rebuilt packets as the peer did, and charges each message what its bytes took in the
// frame. That costs nothing on the link.
//
// The peer chooses the traffic, so both the topics and the state of the parsers are bounded; see [MostHeld].
package topics

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"sheaf/engine/aggregate"
	"sheaf/engine/observe"
	"sheaf/parsers"
)

const (
	// maxTopics is how many topics are counted separately. Beyond it the most expensive ones stay, and
	// the others are summed by message type. A topic that returns starts from zero.
	maxTopics = 512
	// rowBytes is the memory of a row without its topic, including its slot and its index entry.
	rowBytes = 192
	// maxKinds bounds the message types that have a sum. The built-in protocols have fewer in use.
	maxKinds = 128
	// spanWeight is added to each span's bytes when topics compete for a slot. It stands for the
	// overhead that frequent small messages cause.
	spanWeight = 16
)

// A Counter holds the received topics of a lane across its epochs. The zero value is ready, and the
// methods are safe for concurrent use.
type Counter struct {
	held atomic.Int64

	mu     sync.Mutex
	topics observe.Heaviest[uint64, *row] // The keys are those of parsers.Span.
	rest   map[kind]*row
	total  Total

	// These fields describe the current frame.
	content float64
	touched []*row
}

// A Total sums all packets of a direction, including those without a message.
type Total struct {
	Bytes       float64 // Bytes counts bytes of frames, without their framing.
	LinkPackets float64
}

// SentTotal returns the Total of what an encoder has sent.
func SentTotal(s *aggregate.Stats) Total {
	t := Total{LinkPackets: s.LinkPackets}
	for part := range aggregate.NumParts {
		if part != aggregate.PartFrames && part != aggregate.PartPadding {
			t.Bytes += s.Out[part]
		}
	}
	return t
}

type kind struct {
	protocol parsers.ProtocolID
	name     uint8
}

type row struct {
	kind
	listed bool   // listed is set while the row is in Counter.touched.
	topic  []byte // owned
	stats  aggregate.EventStats
	recent float64 // recent is the part of BytesOut that belongs to the current frame.
}

// weight returns about the sum with which the row's spans have competed for its slot.
func (r *row) weight() uint64 { return uint64(r.stats.BytesOut) + r.stats.Messages*spanWeight }

// add counts a span that stands for so many bytes of packets and of the frame. The caller holds mu.
func (c *Counter) add(span *parsers.Span, in int, out float64) {
	r := c.find(span, uint64(out)+spanWeight)
	if span.Front.Identifies(span.At) {
		r.stats.Messages++
	}
	r.stats.BytesIn += uint64(in)
	r.stats.BytesOut += out
	c.touch(r, out)
}

func (c *Counter) touch(r *row, bytes float64) {
	r.recent += bytes
	if !r.listed {
		r.listed = true
		c.touched = append(c.touched, r)
	}
}

// find returns the row for a span. All spans of a message have the same key, but only the one that
// identifies the message has its topic. A guessed message gives a row no name.
func (c *Counter) find(span *parsers.Span, weight uint64) *row {
	k := kind{span.Protocol, span.Name}
	slot, admitted := c.topics.Charge(span.Key, weight, maxTopics)
	switch {
	case slot == nil:
		return c.restOf(k)
	case *slot == nil:
		*slot = new(row)
		c.held.Add(rowBytes)
	case admitted:
		c.evict(*slot)
	}
	r := *slot
	r.kind = k
	if len(r.topic) == 0 && len(span.Event) > 0 && !span.Guessed {
		topic := span.Event[:min(len(span.Event), parsers.MaxKeyEvent)]
		if size := (len(topic) + 31) &^ 31; size > cap(r.topic) {
			c.held.Add(int64(size - cap(r.topic)))
			r.topic = make([]byte, 0, size)
		}
		r.topic = append(r.topic, topic...)
	}
	return r
}

// evict moves a row's counts to the sum of its message type.
func (c *Counter) evict(r *row) {
	rest := c.restOf(r.kind)
	AddStats(&rest.stats, &r.stats)
	c.touch(rest, r.recent)
	r.topic = r.topic[:0]
	r.stats = aggregate.EventStats{}
	r.recent = 0
}

// restOf returns the row that sums the unlisted topics of a message type.
func (c *Counter) restOf(k kind) *row {
	if c.rest[k] == nil && len(c.rest) >= maxKinds-1 {
		k = kind{}
	}
	r := c.rest[k]
	if r == nil {
		if c.rest == nil {
			c.rest = make(map[kind]*row)
		}
		r = &row{kind: k}
		c.rest[k] = r
		c.held.Add(rowBytes)
	}
	return r
}

// AddStats adds the counts of e to sum.
func AddStats(sum, e *aggregate.EventStats) {
	sum.Messages += e.Messages
	sum.BytesIn += e.BytesIn
	sum.BytesOut += e.BytesOut
	sum.LinkPackets += e.LinkPackets
}

// EndFrame divides the link packets of the frame that has been decoded among its topics.
func (c *Counter) EndFrame() {
	c.mu.Lock()
	defer c.mu.Unlock()
	packets := aggregate.LinkPackets(c.content)
	for _, r := range c.touched {
		if c.content > 0 {
			r.stats.LinkPackets += packets * r.recent / c.content
		}
		r.recent = 0
		r.listed = false
	}
	c.total.Bytes += c.content
	c.total.LinkPackets += packets
	c.content = 0
	c.touched = c.touched[:0]
}

// Keep adds all but the n most expensive topics to the sums of their message types, and frees their memory. It must be
// called between epochs.
func (c *Counter) Keep(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	type entry struct {
		key uint64
		*row
	}
	var entries []entry
	for key, r := range c.topics.All {
		entries = append(entries, entry{key, r})
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(b.weight(), a.weight()) })

	c.topics = observe.Heaviest[uint64, *row]{}
	for i, e := range entries {
		if i < n {
			slot, _ := c.topics.Charge(e.key, e.weight(), maxTopics)
			*slot = e.row
		} else {
			c.evict(e.row)
			c.held.Add(-int64(rowBytes + cap(e.topic)))
		}
	}
}

// Held returns the bytes of memory in use.
func (c *Counter) Held() int { return int(c.held.Load()) }

// Snapshot returns a copy of the counts.
func (c *Counter) Snapshot() (map[aggregate.EventKey]*aggregate.EventStats, Total) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[aggregate.EventKey]*aggregate.EventStats, c.topics.Len())
	add := func(r *row, rest bool) {
		key := aggregate.EventKey{Protocol: r.protocol, Name: r.name, Event: string(r.topic), Rest: rest}
		if all[key] == nil {
			all[key] = new(aggregate.EventStats)
		}
		AddStats(all[key], &r.stats)
	}
	for _, r := range c.topics.All {
		add(r, false)
	}
	for _, r := range c.rest {
		add(r, true)
	}
	return all, c.total
}
