package aggregate

import (
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/internal/schedule"
	"sheaf/parsers"
)

// A flow is the Merger's state for one direction of a conversation: that of the encoder, the protocol parser and
// the scheduler.
type flow struct {
	codec.Flow
	stream     parsers.Stream
	logins     loginWatch
	records    *tlsRecords // records is nil unless the flow's TLS records may be decrypted.
	tlsChecked bool        // tlsChecked is set once records has been looked up.
	scanned    bool        // scanned is set once the flow has had payload, and so may have a scanner.
	hasTopics  bool        // hasTopics is set once a message of the flow has had a topic.
	isServer   bool        // isServer is set if the flow's first packet has shown that a server sends it.
	crc        uint32      // crc covers all of the flow's packets, including pending ones; see wire.Digest.
	used       time.Duration
	frame      uint64      // frame is the number of the last frame with a packet of the flow, or 0.
	group      groupNumber // group is the flow's last group in that frame.
	index      int32       // index is the position in flows.all.
	timing     schedule.Flow
	domain     codec.Domain // domain is the isolation domain of the last segment.
}

// flows is the Merger's flow table. It holds at most as many flows as the peer has contexts, plus the new flows of
// the current frame. A new flow may take the context of an idle one, which is then evicted.
type flows struct {
	byKey   map[parsers.FlowKey]*flow
	all     []*flow
	hand    int    // hand is the index in all that idle examined last.
	frame   uint64 // frame is the number of the current frame, starting at 1.
	limit   int    // limit is the most contexts that the peer keeps.
	scanned int    // scanned counts the flows that have had payload.
	maxIdle time.Duration
}

// get returns the flow with a key, adding it if necessary, and marks it as used in the current frame.
func (t *flows) get(now time.Duration, key *parsers.FlowKey) *flow {
	f := t.byKey[*key]
	if f == nil {
		f = &flow{index: int32(len(t.all))}
		f.Key = *key
		t.byKey[*key] = f
		t.all = append(t.all, f)
	}

	f.used = now
	if f.frame != t.frame {
		f.frame = t.frame
		f.group = 0
	}
	return f
}

// drop removes a flow from the table.
func (t *flows) drop(f *flow) {
	if f.records != nil {
		f.records.conn.Drop()
	}
	if f.scanned {
		t.scanned--
	}

	delete(t.byKey, f.Key)
	last := t.all[len(t.all)-1]
	t.all[f.index] = last
	last.index = f.index
	t.all[len(t.all)-1] = nil
	t.all = t.all[:len(t.all)-1]
}

// abandon removes a flow if the peer does not know it and it has no pending packet.
func (t *flows) abandon(f *flow) {
	if _, announced := f.CID(); !announced && f.group == 0 {
		t.drop(f)
	}
}

// reuse appends one CID for each of the frame's n new flows, given the number of contexts that the peer has. The
// zero CID asks for a new context. Any other belongs to an idle flow, which is evicted.
func (t *flows) reuse(dst []codec.CID, n, contexts int, now time.Duration) []codec.CID {
	for range n {
		full := contexts >= t.limit
		old := t.idle()
		for full && old == nil {
			old = t.idle() // This ends, because a frame has no more flows than there are contexts.
		}
		canEvict := old != nil && (full || now-old.used >= t.maxIdle)
		if !canEvict {
			dst = append(dst, codec.CID{})
			contexts++
			continue
		}

		cid, _ := old.CID()
		dst = append(dst, cid)
		t.drop(old)
	}
	return dst
}

// idle examines the next few flows and returns the least recently used one that can be evicted, or nil. An exact
// LRU list would make every packet touch two more flows.
func (t *flows) idle() (oldest *flow) {
	for range min(evictionSamples, len(t.all)) {
		t.hand = (t.hand + 1) % len(t.all)
		f := t.all[t.hand]
		_, announced := f.CID()
		if announced && f.frame != t.frame && (oldest == nil || f.used < oldest.used) {
			oldest = f
		}
	}
	return oldest
}

// evictionSamples is the number of flows that idle examines. On average, the oldest of 16 is among the oldest 6 %
// of all.
const evictionSamples = 16
