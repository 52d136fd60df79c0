package codec

import (
	"math/bits"
	"unsafe"

	"sheaf/engine/aggregate/internal/dedup"
	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// Memory is counted by the capacity of slices, not by their length (SPEC.md 7.1). Some counts trigger evictions,
// so both ends must agree on them. The slices behind those counts get their capacity from sizeClass.

const (
	// MaxSpans bounds the spans of a segment. It is about three times the number of 2-byte messages, the shortest
	// possible, that fit in an Ethernet frame.
	MaxSpans = 1 << 11
	// MaxValues bounds a group's members multiplied by its holes. A single member never exceeds it.
	MaxValues = 1 << 14
	// maxFilled bounds a member's complete payload, in bytes. A decrypted TLS payload can be longer than its
	// packet.
	maxFilled = 2 * wire.MaxPacket
	// maxPairs bounds the pairs of flows that wait to be announced. Further flows stay unpaired.
	maxPairs = 1 << 12
)

// sizeClass rounds n up to the next of 16, 24, 32, 48, 64, 96 and so on. Go's allocator provides each of these
// sizes without further rounding.
func sizeClass(n int) int {
	if n <= 16 {
		return 16
	}
	step := 1 << (bits.Len(uint(n-1)) - 2)
	return (n + step - 1) &^ (step - 1)
}

// grow returns s with capacity for n elements, and adds the increase in bytes to *held.
func grow[T any](s []T, n int, held *int) []T {
	if n <= cap(s) {
		return s
	}

	size := int(unsafe.Sizeof(s[0]))
	larger := append(make([]T, 0, sizeClass(n*size)/size), s...)
	*held += Held(larger) - Held(s)
	return larger
}

// Held returns the size of a slice's backing array in bytes.
func Held[T any](s []T) int { return cap(s) * int(unsafe.Sizeof(s[0])) }

// used returns the size of a slice's elements in bytes.
func used[T any](s []T) int { return len(s) * int(unsafe.Sizeof(s[0])) }

// maxSpareScratch is how many bytes a Decoder keeps for a group's payload beyond twice what
// the last frame needed. Ordinary traffic stays below it, and so does not allocate.
const maxSpareScratch = 256 << 10

// trimScratch frees the arrays that an unusually large group of an earlier frame has left.
func (d *Decoder) trimScratch(needed int) {
	if g := &d.read; Held(g.Spans)+Held(g.Values)+Held(d.texts)+Held(d.holes) > maxSpareScratch+2*needed {
		g.Spans = nil
		g.Values = nil
		d.texts = nil
		d.holes = nil
	}
}

// Extras are state that only some flows need: per-flow strings, SACK blocks, uninterpreted options, and a layout
// that was evicted from its table. They can be six times as large as the context itself, so their total is
// bounded. The sizes below are in bytes.
const (
	textsBytes      = 96  // for a context that has strings, excluding their contents
	rareFieldsBytes = 64  // excluding the option bytes
	layoutBytes     = 640 // for the largest layout, including its bytes and runs

	extrasPerFlow = 160 // enough for a consumer tag in every flow and SACK blocks in every second flow
	minExtras     = 1 << 12
)

func maxExtras(l *wire.Limits) int { return minExtras + extrasPerFlow*int(l.Flows) }

// dropExtras frees a context's strings, SACK blocks and option bytes.
func (s *state) dropExtras(f *context) {
	if f.texts != nil {
		s.extras -= textsBytes
		for _, t := range f.texts {
			s.extras -= cap(t)
		}
	}
	if f.rare != nil {
		s.extras -= rareFieldsBytes + cap(f.rare.opaque)
	}

	f.texts = nil
	f.rare = nil
}

// evictExtras drops the extras of all flows if their total exceeds the bound. Active flows then send theirs again.
func (s *state) evictExtras() {
	if s.extras <= maxExtras(&s.limits) {
		return
	}

	for _, f := range s.contexts {
		s.dropExtras(f)
		if f.layout != nil && s.layouts.at(f.layout.number) != f.layout {
			f.layout = nil
		}
	}
	s.extras = 0
}

// These are the sizes, in bytes, of objects whose memory cannot be derived from a slice's capacity.
const (
	fieldModelBytes = int(unsafe.Sizeof(models{}))
	contextBytes    = int(unsafe.Sizeof(context{}))
	templateBytes   = int(unsafe.Sizeof(template{})+15)&^15 + 160 // as allocated, including its holes
	// unpairedBytes is the size of an entry of Encoder.unpaired, just after the map has grown.
	unpairedBytes = 112
	notesBytes    = 240 // a template's entries in the Encoder's two maps, just after they have grown

	// maxIntBytes bounds the memory that a direction's model.Int values allocate.
	maxIntBytes = 128 << 10
)

// modelBytes returns the size of the shared body model.
func (s *state) modelBytes() int {
	if s.models == nil {
		return 0
	}
	return s.models.mix.Size() + sharedEditModelBytes*b2i(s.models.body != nil)
}

func maxModelBytes(l wire.Limits) int {
	if l.Model == 0 {
		return sharedEditModelBytes
	}
	return mix.Overhead + int(l.Model)
}

// held returns the bytes that an Encoder or Decoder holds, excluding its own struct and the table of views.
func (x *codec) held() int {
	t := &x.templates
	return fieldModelBytes*b2i(x.models != nil) + x.modelBytes() + x.history.Held() + x.coder.Allocated() +
		Held(x.contexts) + len(x.contexts)*contextBytes + x.extras + Held(x.marks) +
		Held(t.table) + len(t.table)*templateBytes + t.bytes +
		Held(t.free) + Held(x.ackSet) + len(x.layouts.table)*layoutBytes +
		Held(x.items) + Held(x.texts) + Held(x.sacks) + Held(x.residuals) +
		Held(x.explicit) + Held(x.sacked) + Held(x.listed) +
		Held(x.present) + Held(x.holes) + Held(x.body) + Held(x.scratch) + Held(x.views.expected.nodes)
}

// Received returns how many bytes a gateway's Encoder and Decoder hold because of the peer's frames. It is at most
// MostReceived.
func Received(e *Encoder, d *Decoder) int {
	return int(unsafe.Sizeof(*d)) + d.held() + Held(d.sums) + Held(d.sealed) + Held(d.payload) + Held(d.filled) +
		Held(d.read.Members) + Held(d.read.Spans) + Held(d.read.Values) + Held(d.out.Packets) + Held(d.out.Ends) +
		Held(e.views.table) + e.peakUnpaired*unpairedBytes + Held(e.pairs)
}

// Sent returns how many bytes a gateway's Encoder and Decoder hold because of its own frames.
func Sent(e *Encoder, d *Decoder) int {
	return int(unsafe.Sizeof(*e)) + e.held() + Held(e.positions) + Held(e.notes) +
		len(e.notes)*notesBytes + len(e.layoutCache)*layoutBytes +
		Held(e.sentLog.unacked.all) + Held(e.sentLog.items.all) + Held(d.views.table) +
		e.search.finder.Held()
}

// MostHeld returns an upper bound on the bytes of a slice that append has grown to n elements. append doubles
// small slices and adds a quarter to large ones.
func MostHeld[T any](n int) int {
	var v T
	size := int(unsafe.Sizeof(v))
	return min(3*n*size+16, (n+n/4+192)*size+8<<10)
}

// MostReceived returns an upper bound on Received between frames, under the given limits.
func MostReceived(l wire.Limits) int {
	flows := int(l.Flows)
	packets := int(l.Packets)
	templates := int(l.Templates)

	contexts := MostHeld[*context](flows) + flows*contextBytes + maxExtras(&l) +
		2*MostHeld[uint32](flows) + MostHeld[expectedNode](flows)
	views := MostHeld[view](flows) + flows*unpairedBytes + MostHeld[pair](maxPairs)

	set := sizeClass(min(setLimit, packets) * int(unsafe.Sizeof(setMember{})))
	bodies := max(int(l.Bodies), templateDepth*maxBody+set+privateBytes) // The newest template is never evicted.
	tables := MostHeld[*template](templates) + templates*templateBytes +
		MostHeld[templateNumber](templates) + bodies + set +
		min(maxLayouts, templates)*layoutBytes + dedup.MaxHeld(int(l.History)) + maxModelBytes(l)

	members := MostHeld[Member](packets) + MostHeld[item](packets) +
		MostHeld[sack](packets) + 5*MostHeld[int64](packets) // residuals, candidate lists and packet ends
	payload := MostHeld[Span](MaxSpans) + MostHeld[Hole](MaxSpans*parsers.MaxHoles) + MostHeld[uint64](MaxValues) +
		MostHeld[byte](min(MaxValues*parsers.MaxHoleText, int(l.Bytes))) + 3*MostHeld[byte](maxFilled)

	return int(unsafe.Sizeof(Decoder{})) + fieldModelBytes + maxIntBytes +
		contexts + views + tables + members + payload + MostHeld[byte](int(l.Bytes))
}
