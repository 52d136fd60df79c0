package seal

import (
	"errors"
	"math"
	"slices"
	"unsafe"
)

// What a peer makes a Table hold is bounded (engine/wire/SPEC.md 10.4). Both ends of a lane
// have the same bound and the same connections, so each keeps the other well below it: what
// there is no room for is carried as it is.

// ErrMemory tells that the peer has made a Table hold more than its bound.
var ErrMemory = errors.New("seal: TLS keys and records exceed the memory limit")

// What is not read off an array, in bytes.
const (
	connBytes     = int(unsafe.Sizeof(Conn{})) + 256 // with its entries in the Table
	keysBytes     = 1600                             // Keys with AES-GCM, the largest
	materialBytes = 128
	hashBytes     = 256
	nameBytes     = 48 // in texts.received and order
)

// The shares of the bound.
const (
	// keyedBytes are set aside for a connection with keys. It takes 3.7 kB, and 5.3 behind a
	// KeyUpdate, which leaves a third for the next two.
	keyedBytes = 8 << 10
	partsShare = 6  // one in so many bytes is for records that straddle segments
	spareShare = 10 // and for what a Table can do without
)

// A weight is what a connection holds, or all of them, in bytes.
type weight struct {
	received int // for the peer
	spare    int // of these, what could have been done without
	sent     int // for this end's hosts
	parts    int // at the peer: the record that is passing
	keyed    int // keyedBytes where it has keys
}

// Bound bounds what the peer can make the Table hold, in bytes. A new Table has no bound.
func (t *Table) Bound(bytes int) { t.bound = bytes }

// Limit changes the number of connections that NewTable was given.
func (t *Table) Limit(connections int) { t.limit = connections }

const noBound = math.MaxInt

// Held returns how many bytes the Table holds for the peer, and for what this end sends.
func (t *Table) Held() (received, sent int) {
	x := &t.room.texts
	// What waits for a peer that does not acknowledge is held for the peer.
	late := max(len(x.queue)-x.acked-2*maxTexts, 0)*maxText + len(t.resets)*int(unsafe.Sizeof(sentReset{}))
	return t.weight.received + len(x.order)*nameBytes + late, t.weight.sent + x.bytes + 2*nameBytes*len(x.queue)
}

// Clear forgets all connections. It is for the time between epochs.
func (t *Table) Clear() {
	for len(t.all) > 0 {
		t.remove(t.all[0])
	}
	*t = *NewTable(t.cfg, t.limit)
}

// within tells whether the Table is within its bound, once connections of earlier epochs that
// were not heard of since have given way.
func (t *Table) within() error {
	if held, _ := t.Held(); held <= t.bound {
		return nil
	}
	if t.swept {
		return ErrMemory
	}
	t.swept = true
	for _, c := range slices.Backward(t.all) {
		if !c.sending && !c.receiving && !c.hasSaid() {
			t.remove(c)
		}
	}
	return t.within()
}

// spares says whether there is room for what is only useful.
func (t *Table) spares() bool { return t.weight.spare < t.bound/spareShare }

// roomForKeys says whether both ends have room for the connection's keys.
func (c *Conn) roomForKeys() bool {
	c.crowded = c.weight.keyed == 0 && c.table.weight.keyed > c.table.bound-keyedBytes
	return !c.crowded
}

// roomForPart says whether the peer has room for another record that straddles segments.
func (c *Conn) roomForPart() bool {
	c.crowded = c.table.weight.parts-c.weight.parts > c.table.bound/partsShare
	return !c.crowded
}

// weigh counts what the connection holds now.
func (c *Conn) weigh() {
	if c.removed {
		return
	}
	in, out := &c.In, &c.Out
	w := weight{
		received: cap(in.told) * materialBytes, spare: cap(in.client) + cap(in.part.inner) - in.needs(),
		sent: cap(out.part.inner) + cap(out.ring.entries)*int(unsafe.Sizeof(ringEntry{})),
	}
	for _, k := range [...]*Keys{in.keys, out.keys.current, out.keys.before, out.keys.ready[0].keys, out.keys.ready[1].keys} {
		if k != nil {
			w.received += keysBytes
		}
	}
	if w.received > 0 || c.theirs[stageHandshake].material != nil || c.theirs[stageTraffic].material != nil {
		w.received += 2 * materialBytes // theirs and said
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
	if out.far.inside {
		w.parts = out.part.length
	}
	w.received += w.spare + in.needs()
	c.weighs(w)
}

func (c *Conn) weighs(w weight) {
	all, old := &c.table.weight, &c.weight
	all.received += w.received - old.received
	all.spare += w.spare - old.spare
	all.sent += w.sent - old.sent
	all.parts += w.parts - old.parts
	all.keyed += w.keyed - old.keyed
	*old = w
}

// needs returns the bytes of the record that is passing.
func (s *Sealer) needs() int {
	if s.inside {
		return s.part.length
	}
	return 0
}

// shrink gives up what the Sealer can do without.
func (s *Sealer) shrink() {
	s.client = nil
	if old, n := s.part.inner, s.needs(); cap(old) > n+n/4 {
		s.part.inner = append(make([]byte, 0, n), old[:min(len(old), n)]...)
		clear(old[:cap(old)])
	}
}
