package codec

import (
	"math/bits"
	"unsafe"

	"sheaf/engine/aggregate/internal/dedup"
	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// Memory is counted as it is held: by the capacity of arrays, not by their length (SPEC.md
// 7.1). Where both ends must agree on the count, since it decides what gives way, capacities
// are those that room says.

const (
	// MaxSpans bounds the spans of a segment: three times the shortest messages, of 2 bytes,
	// that fit an Ethernet frame.
	MaxSpans = 1 << 11
	// MaxValues bounds members times holes of a group. One member always fits.
	MaxValues = 1 << 14
	// maxFilled bounds a payload with its holes filled, in bytes. An opened one can be longer
	// than its packet.
	maxFilled = 2 * wire.MaxPacket
	// maxPairs bounds the pairs that wait for a frame; further flows do without.
	maxPairs = 1 << 12
)

// room returns how many bytes are held for n: the next of 16, 24, 32, 48, 64, 96 and so on,
// each of which Go's allocator gives without rounding.
func room(n int) int {
	if n <= 16 {
		return 16
	}
	step := 1 << (bits.Len(uint(n-1)) - 2)
	return (n + step - 1) &^ (step - 1)
}

// grow returns s with room for n elements, and adds to held how many more bytes that takes.
func grow[T any](s []T, n int, held *int) []T {
	if n <= cap(s) {
		return s
	}
	size := int(unsafe.Sizeof(s[0]))
	larger := append(make([]T, 0, room(n*size)/size), s...)
	*held += Held(larger) - Held(s)
	return larger
}

// Held returns the bytes of a slice's array.
func Held[T any](s []T) int { return cap(s) * int(unsafe.Sizeof(s[0])) }

// used returns the bytes of a slice's elements.
func used[T any](s []T) int { return len(s) * int(unsafe.Sizeof(s[0])) }

// maxSpareScratch is how many bytes a Decoder keeps for a group's payload beyond twice what
// the last frame needed. Ordinary traffic stays below it, and so does not allocate.
const maxSpareScratch = 256 << 10

// trimScratch frees the arrays that an unusually large group of an earlier frame has left.
func (d *Decoder) trimScratch(needed int) {
	if g := &d.read; Held(g.Spans)+Held(g.Values)+Held(d.texts)+Held(d.holes) > maxSpareScratch+2*needed {
		g.Spans, g.Values, d.texts, d.holes = nil, nil, nil, nil
	}
}

// Extras are what only some contexts have, and what can be six times a context's own size:
// texts, oddities, and a layout that has lost its place. They are bounded together. In bytes:
const (
	textsBytes    = 96  // of a context that has any, beside the texts
	odditiesBytes = 64  // beside the bytes of runs
	layoutBytes   = 640 // the largest: the entry, its bytes, its runs

	extrasPerFlow = 160 // enough for a consumer tag in each flow and SACK blocks in every other
	leastExtras   = 1 << 12
)

func maxExtras(l *wire.Limits) int { return leastExtras + extrasPerFlow*int(l.Flows) }

// strip takes texts and oddities from a context.
func (s *state) strip(f *context) {
	if f.texts != nil {
		s.extras -= textsBytes
		for _, t := range f.texts {
			s.extras -= cap(t)
		}
	}
	if f.odd != nil {
		s.extras -= odditiesBytes + cap(f.odd.opaque)
	}
	f.texts, f.odd = nil, nil
}

// shed forgets all extras where they are past their bound; flows that go on tell theirs again.
func (s *state) shed() {
	if s.extras <= maxExtras(&s.limits) {
		return
	}
	for _, f := range s.contexts {
		s.strip(f)
		if f.layout != nil && s.layouts.at(f.layout.number) != f.layout {
			f.layout = nil
		}
	}
	s.extras = 0
}

// What is not read off an array, in bytes.
const (
	contextBytes  = int(unsafe.Sizeof(context{}))
	templateBytes = int(unsafe.Sizeof(template{})+15)&^15 + 160 // as allocated, with its holes
	unpairedBytes = 112                                         // an entry of Encoder.unpaired, in a map that has just grown
	notesBytes    = 240                                         // those of a template in Encoder.byKey and alike, likewise

	// maxIntBytes bounds what the Ints of a direction allocate.
	maxIntBytes = 128 << 10
)

// modelBytes returns the size of the shared body model.
func (s *state) modelBytes() int {
	return s.models.mix.Size() + legacyModelBytes*b2i(s.models.body != nil)
}

func maxModelBytes(l wire.Limits) int {
	if l.Model == 0 {
		return legacyModelBytes
	}
	return mix.Overhead + int(l.Model)
}

// held returns the bytes that either end holds beside its own struct and the views.
func (x *codec) held() int {
	t := &x.templates
	return x.modelBytes() + x.history.Held() + x.coder.Allocated() +
		Held(x.contexts) + len(x.contexts)*contextBytes + x.extras + Held(x.marks) +
		Held(t.table) + len(t.table)*templateBytes + t.bytes + Held(t.free) + Held(x.ackSet) + len(x.layouts.table)*layoutBytes +
		Held(x.items) + Held(x.texts) + Held(x.sacks) + Held(x.residuals) + Held(x.explicit) + Held(x.sacked) + Held(x.listed) +
		Held(x.present) + Held(x.holes) + Held(x.body) + Held(x.scratch) + Held(x.views.expected.nodes)
}

// Received returns how many bytes the peer's frames make a Decoder and the Encoder beside it
// hold. It is at most MostReceived.
func Received(e *Encoder, d *Decoder) int {
	return int(unsafe.Sizeof(*d)) + d.held() + Held(d.sums) + Held(d.sealed) + Held(d.payload) + Held(d.filled) +
		Held(d.read.Members) + Held(d.read.Spans) + Held(d.read.Values) + Held(d.out.Packets) + Held(d.out.Ends) +
		Held(e.views.table) + e.peakUnpaired*unpairedBytes + Held(e.pairs)
}

// Sent returns how many bytes the two hold of this end's own frames.
func Sent(e *Encoder, d *Decoder) int {
	return int(unsafe.Sizeof(*e)) + e.held() + Held(e.places) + Held(e.notes) + len(e.notes)*notesBytes + len(e.shapes)*layoutBytes +
		Held(e.past.sent.all) + Held(e.past.items.all) + Held(d.views.table) +
		e.search.finder.Held()
}

// MostHeld returns the most bytes that append takes for n elements: it doubles small arrays,
// and adds a quarter to large ones.
func MostHeld[T any](n int) int {
	var v T
	size := int(unsafe.Sizeof(v))
	return min(3*n*size+16, (n+n/4+192)*size+8<<10)
}

// MostReceived returns the most that Received can be between frames, under some limits.
func MostReceived(l wire.Limits) int {
	flows, packets, templates := int(l.Flows), int(l.Packets), int(l.Templates)
	contexts := MostHeld[*context](flows) + flows*contextBytes + maxExtras(&l) + 2*MostHeld[uint32](flows) + MostHeld[expectedNode](flows)
	views := MostHeld[view](flows) + flows*unpairedBytes + MostHeld[pair](maxPairs)
	set := room(min(setLimit, packets) * int(unsafe.Sizeof(setMember{})))
	bodies := max(int(l.Bodies), templateDepth*maxBody+set+privateBytes) // the newest template stays
	tables := MostHeld[*template](templates) + templates*templateBytes + MostHeld[templateNumber](templates) + bodies + set +
		min(maxLayouts, templates)*layoutBytes + dedup.MaxHeld(int(l.History)) + maxModelBytes(l)
	members := MostHeld[Member](packets) + MostHeld[item](packets) +
		MostHeld[sack](packets) + 5*MostHeld[int64](packets) // columns, candidates and ends
	payload := MostHeld[Span](MaxSpans) + MostHeld[Hole](MaxSpans*parsers.MaxHoles) + MostHeld[uint64](MaxValues) +
		MostHeld[byte](min(MaxValues*parsers.MaxHoleText, int(l.Bytes))) + 3*MostHeld[byte](maxFilled)
	return int(unsafe.Sizeof(Decoder{})) + maxIntBytes + contexts + views + tables + members + payload + MostHeld[byte](int(l.Bytes))
}
