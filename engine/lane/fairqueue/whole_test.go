package fairqueue

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"
	"unsafe"

	"sheaf/engine/packet/packettest"
	"sheaf/internal/base/supersegment"
)

// segmentLen is the length of a packet in a transfer.
const segmentLen = 40 + packettest.SegmentSize

// transfer returns the super-segment of n segments that begins with the given one, in the flow named by a letter.
func transfer(flow byte, first, n int) supersegment.Packet {
	from := netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(flow)<<8)
	return packettest.Transfer(from, netip.AddrPortFrom(netip.IPv4Unspecified(), 0), uint32(first*packettest.SegmentSize), n)
}

func wantTaken(t *testing.T, q *Queue, now time.Duration, budget int, want ...[]byte) {
	t.Helper()
	got := q.Take(nil, now, budget, false)
	if !slices.EqualFunc(got, want, func(p *Packet, data []byte) bool { return bytes.Equal(p.Data, data) }) {
		t.Errorf("took %d packets that differ from the %d wanted", len(got), len(want))
	}
	q.Recycle(got)
}

// When the path slows down, each super-segment is split in its turn, and not the whole backlog at once.
func TestSuperSegmentsAreSplitInTheirTurn(t *testing.T) {
	q := New(1<<20, time.Second)
	q.SetKeepsWhole(true)
	for i := range 3 {
		q.PutWhole(0, transfer('a', 20*i, 20))
	}
	q.Put(0, segment('a', 60_000, 100))
	wantTaken(t, q, 0, 1, transfer('a', 0, 20).Bytes())

	q.SetKeepsWhole(false)
	second := packettest.Segments(transfer('a', 20, 20))
	wantTaken(t, q, 0, 1, second[0])
	if got, want := q.Bytes(), 39*segmentLen+100; got != want {
		t.Errorf("the queue has %d bytes, want %d", got, want)
	}

	q.SetKeepsWhole(true)
	wantTaken(t, q, 0, 1<<20, append(second[1:], transfer('a', 40, 20).Bytes(), segment('a', 60_000, 100))...)
	q.Release()
	if q.Bytes() != 0 || q.Memory() != 0 {
		t.Errorf("an empty queue has %d bytes in %d of memory", q.Bytes(), q.Memory())
	}
}

func TestSuperSegmentCountsAsItsSegments(t *testing.T) {
	const limit = shedDivisor * 10 * segmentLen
	q := New(limit, time.Second)
	if q.WantsWhole(transfer('a', 0, 2)) {
		t.Error("a new queue wants super-segments")
	}
	q.SetKeepsWhole(true)
	if at, past := q.WantsWhole(transfer('a', 0, 10)), q.WantsWhole(transfer('a', 0, 11)); !at || past {
		t.Errorf("the queue wants a sixteenth of its limit: %v, and more: %v", at, past)
	}

	for i := range shedDivisor {
		q.PutWhole(0, transfer('a', 10*i, 10))
	}
	if dropped, _ := q.Drops(); dropped != 0 || q.Bytes() != limit || q.Memory() < limit || q.Memory() > 2*limit {
		t.Errorf("at its limit of %d, the queue has %d bytes in %d of memory, and %d drops", limit, q.Bytes(), q.Memory(), dropped)
	}

	q.Put(0, segment('a', 0, 40))
	if packets, bytes := q.Drops(); packets != 20 || bytes != 20*segmentLen {
		t.Errorf("past its limit, the queue has dropped %d packets of %d bytes, want two super-segments", packets, bytes)
	}
}

func TestSuperSegmentsShareByBytes(t *testing.T) {
	q := newQueue(1 << 20)
	q.SetKeepsWhole(true)
	q.PutWhole(0, transfer('a', 0, 4))
	q.PutWhole(0, transfer('a', 4, 4))
	expect(t, q, true, ".")
	fill(q, 'b', 7, quantum)
	expect(t, q, false, "bbbabbbab")
}

func TestOutageKeepsTheEndOfASuperSegment(t *testing.T) {
	q := New(1<<20, time.Second)
	q.SetKeepsWhole(true)
	q.PutWhole(0, transfer('a', 0, 60))
	q.PutWhole(0, transfer('a', 60, 60))

	const kept = retainBytes / segmentLen
	wantTaken(t, q, retainTime, 1<<20, packettest.Segments(transfer('a', 60, 60))[60-kept:]...)
	if dropped, _ := q.Drops(); dropped != 120-kept {
		t.Errorf("%d packets were dropped, want %d", dropped, 120-kept)
	}

	q.PutWhole(0, transfer('a', 0, 2))
	wantTaken(t, q, retainTime+1, 1<<20)
}

func TestPacketBytesCoverAPacket(t *testing.T) {
	if size := unsafe.Sizeof(Packet{}) + unsafe.Sizeof(new(Packet)); size > packetBytes {
		t.Errorf("a packet and its pointer take %d bytes, but count as %d", size, packetBytes)
	}
}

func BenchmarkPutWhole(b *testing.B) {
	q := New(1<<20, time.Second)
	q.SetKeepsWhole(true)
	whole := transfer('a', 0, 60)
	var taken []*Packet

	b.ReportAllocs()
	b.SetBytes(int64(len(whole.Bytes())))
	for b.Loop() {
		q.PutWhole(0, whole)
		taken = q.Take(taken, 0, 1, false)
		q.Recycle(taken)
	}
}
