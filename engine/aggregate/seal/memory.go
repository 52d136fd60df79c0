package seal

import (
	"errors"
	"math"
	"slices"
	"unsafe"
)

// The memory that a peer can make a Table hold is bounded (engine/wire/SPEC.md 10.4). Both ends of a lane have the
// same bound and see the same connections, so a sender can keep its peer well below the bound. It leaves records
// encrypted if the peer would have no memory for them.

// ErrMemory means that the peer has made a Table exceed its memory bound.
var ErrMemory = errors.New("seal: TLS keys and records exceed the memory limit")

// These are the sizes, in bytes, of objects whose memory cannot be derived from a slice's capacity.
const (
	connBytes     = int(unsafe.Sizeof(Conn{})) + 256 // including its entries in the Table
	keysBytes     = 1600                             // Keys with AES-GCM, the largest
	materialBytes = 128
	hashBytes     = 256
	nameBytes     = 48 // a hash in textCache.received and textCache.order
)

// These constants divide the memory bound among its uses.
const (
	// keyedBytes is reserved for each connection that has keys. Such a connection takes 3.7 kB, or 5.3 kB after a
	// KeyUpdate, which leaves a third of the bound for the two shares below.
	keyedBytes = 8 << 10
	partsShare = 6  // Records that span segments may use 1/partsShare of the bound.
	spareShare = 10 // Optional state may use 1/spareShare of the bound.
)

// A usage is the memory held for one connection or a whole Table, in bytes.
type usage struct {
	received int // charged to the peer
	spare    int // the optional part of received
	sent     int // charged to local senders
	parts    int // what the peer holds for an incomplete outbound record
	keyed    int // keyedBytes for each connection that has keys
}

// Bound limits the memory that the peer can make the Table hold, in bytes. A new Table has no bound.
func (t *Table) Bound(bytes int) { t.bound = bytes }

// Limit changes the maximum number of connections that was passed to NewTable.
func (t *Table) Limit(connections int) { t.limit = connections }

const noBound = math.MaxInt

// Held returns how many bytes the Table holds on behalf of the peer and of local senders.
func (t *Table) Held() (received, sent int) {
	x := &t.scratch.texts
	// A backlog that builds up because the peer does not acknowledge frames is charged to the peer.
	late := max(len(x.queue)-x.acked-2*maxTexts, 0)*maxText + len(t.resets)*int(unsafe.Sizeof(sentReset{}))
	return t.usage.received + len(x.order)*nameBytes + late, t.usage.sent + x.bytes + 2*nameBytes*len(x.queue)
}

// Clear forgets all connections. It must be called only between epochs.
func (t *Table) Clear() {
	for len(t.all) > 0 {
		t.remove(t.all[0])
	}
	*t = *NewTable(t.cfg, t.limit)
}

// checkBound returns ErrMemory if the Table exceeds its bound. The first time that happens in an epoch, it evicts
// the connections that are left over from earlier epochs and checks again.
func (t *Table) checkBound() error {
	if held, _ := t.Held(); held <= t.bound {
		return nil
	}
	if t.swept {
		return ErrMemory
	}
	t.swept = true
	for _, c := range slices.Backward(t.all) {
		if !c.sending && !c.receiving && !c.hasSentKeys() {
			t.remove(c)
		}
	}
	return t.checkBound()
}

// roomForOptional reports whether there is memory for state that only improves compression.
func (t *Table) roomForOptional() bool { return t.usage.spare < t.bound/spareShare }

// roomForKeys reports whether both ends have memory for the connection's keys.
func (c *Conn) roomForKeys() bool {
	c.outOfMemory = c.usage.keyed == 0 && c.table.usage.keyed > c.table.bound-keyedBytes
	return !c.outOfMemory
}

// roomForPart reports whether the peer has memory for another record that spans segments.
func (c *Conn) roomForPart() bool {
	c.outOfMemory = c.table.usage.parts-c.usage.parts > c.table.bound/partsShare
	return !c.outOfMemory
}

// updateUsage recomputes the connection's memory use and updates the Table's total.
func (c *Conn) updateUsage() {
	if c.removed {
		return
	}
	in, out := &c.In, &c.Out
	w := usage{
		received: cap(in.received) * materialBytes, spare: cap(in.client) + cap(in.part.inner) - in.partialLen(),
		sent: cap(out.part.inner) + cap(out.ring.entries)*int(unsafe.Sizeof(ringEntry{})),
	}
	for _, k := range [...]*Keys{
		in.keys, out.keys.current, out.keys.before, out.keys.ready[0].keys, out.keys.ready[1].keys,
	} {
		if k != nil {
			w.received += keysBytes
		}
	}
	if w.received > 0 || c.inboundKeys[stageHandshake].material != nil || c.inboundKeys[stageTraffic].material != nil {
		w.received += 2 * materialBytes // for inboundKeys and sentKeys
		w.keyed = keyedBytes
	}
	if in.messages.hash != nil {
		w.received += hashBytes
	}
	if c.own {
		w.sent += connBytes
	} else {
		w.spare += connBytes
	}
	if out.peer.inside {
		w.parts = out.part.length
	}
	w.received += w.spare + in.partialLen()
	c.setUsage(w)
}

func (c *Conn) setUsage(w usage) {
	all := &c.table.usage
	old := &c.usage
	all.received += w.received - old.received
	all.spare += w.spare - old.spare
	all.sent += w.sent - old.sent
	all.parts += w.parts - old.parts
	all.keyed += w.keyed - old.keyed
	*old = w
}

// partialLen returns the plaintext length of the incomplete record, or 0 if there is none.
func (s *Sealer) partialLen() int {
	if s.inside {
		return s.part.length
	}
	return 0
}

// shrink frees the Sealer's optional memory: the stored ClientHello and spare buffer capacity.
func (s *Sealer) shrink() {
	s.client = nil
	if old, n := s.part.inner, s.partialLen(); cap(old) > n+n/4 {
		s.part.inner = append(make([]byte, 0, n), old[:min(len(old), n)]...)
		clear(old[:cap(old)])
	}
}
