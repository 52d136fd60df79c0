package transfer

import (
	"slices"
	"testing"
	"time"

	"sheaf/tunnel/internal/congestion"
)

func TestSenderBoundsItsChunks(t *testing.T) {
	s := sender{path: new(end)}
	for i := range maxChunks {
		if _, room := s.room(); room <= 0 {
			t.Fatalf("there is no room for chunk %d", i)
		}
		s.addChunks(time.Time{}, []byte{0})
	}
	if _, room := s.room(); room != 0 {
		t.Errorf("%d chunks leave room for %d bytes", len(s.chunks), room)
	}
}

// A full receipt says nothing about the chunks beyond its last span, so they do not count as lost.
func TestFullReceiptLeavesLaterChunksInFlight(t *testing.T) {
	const chunks = 2*maxReported + 10
	for spans, wantLost := range map[int64]int{maxReported - 1: chunks - (maxReported - 1), maxReported: maxReported, maxReported + 1: maxReported} {
		path, now := new(end), time.Unix(1, 0)
		s, r := sender{path: path}, receiver{probed: true}
		for i := range int64(chunks) {
			now = now.Add(time.Second)
			s.addChunks(now, []byte{0})
			s.nextChunk(now, congestion.Path{Pace: 1e6})
			if i%2 == 1 && i < 2*spans {
				r.addChunk(now, i, []byte{0})
			}
		}
		s.probeSent = now.Add(time.Second)
		p, _ := path.Estimates()
		s.receive(now.Add(2*time.Second), r.receipt(now, 0), p)
		if s.waiting != wantLost {
			t.Errorf("with %d spans, %d chunks count as lost, want %d", spans, s.waiting, wantLost)
		}
	}
}

// A reader that is short of CPU time is often in the middle of a chunk. That is no loss, and must not shrink the window.
func TestPartlyReadChunkHasArrived(t *testing.T) {
	for _, read := range []int{0, 1, maxChunk - 1, maxChunk, maxChunk + 1, 3*maxChunk - 1} {
		now, p := time.Unix(1, 0), congestion.Path{Pace: 1e6}
		s, r := sender{path: new(end)}, receiver{}
		for i := range int64(3) {
			now = now.Add(time.Second)
			s.addChunks(now, make([]byte, maxChunk))
			s.nextChunk(now, p)
			r.addChunk(now, i*maxChunk, make([]byte, maxChunk))
		}

		r.take(make([]byte, read))
		s.receive(now.Add(time.Millisecond), r.receipt(now, 0), p)
		if s.waiting != 0 || len(s.chunks) != 0 {
			t.Errorf("after a read of %d bytes, %d chunks are outstanding and %d count as lost, want none", read, len(s.chunks), s.waiting)
		}
	}
}

// The last chunks of a burst leave too close together for the receipt itself to show their loss.
func TestLostTailIsRepeatedWithoutAProbe(t *testing.T) {
	const rtt = 400 * time.Millisecond
	now, p := time.Unix(1, 0), congestion.Path{Pace: 1e6, RTT: rtt}
	s, r := sender{path: new(end)}, receiver{}
	for range 3 {
		now = now.Add(time.Millisecond)
		s.addChunks(now, []byte{0})
		s.nextChunk(now, p)
	}
	r.addChunk(now, 2, []byte{0})
	s.receive(now.Add(rtt), r.receipt(now, 0), p)
	due := now.Add(rtt + rtt/reorderDivisor + p.ReceiptInterval())
	if s.waiting != 0 || !s.expiry(p).Equal(due) {
		t.Fatalf("%d chunks count as lost at once, and the timer expires after %v", s.waiting, s.expiry(p).Sub(now))
	}
	s.expire(due)
	if s.waiting != 2 || s.probes != 0 || !s.expiry(p).After(due) {
		t.Errorf("%d chunks count as lost after %d probes", s.waiting, s.probes)
	}
}

func TestPauseDoublesUpToItsLimit(t *testing.T) {
	s, now := sender{path: new(end)}, time.Unix(1, 0)
	var pauses []time.Duration
	for range 8 {
		s.addChunks(now, []byte{0})
		s.probes = maxProbes
		s.expire(now)
		pauses = append(pauses, s.paused.Sub(now))
	}
	want := []time.Duration{minPause, 2 * minPause, 4 * minPause, 8 * minPause, 16 * minPause, 32 * minPause, maxPause, maxPause}
	if !slices.Equal(pauses, want) {
		t.Errorf("got %v, want %v", pauses, want)
	}
}

func TestReturnQueueIsForgottenAfterAGap(t *testing.T) {
	for gap, remembered := range map[time.Duration]bool{maxReceiptGap: true, maxReceiptGap + clockUnit: false} {
		p := returnPath{at: time.Unix(1, 0), delay: time.Second}
		if queue := p.queue(p.at.Add(gap), uint16(gap/clockUnit)); (queue > 0) != remembered {
			t.Errorf("after %v the queue is %v", gap, queue)
		}
	}
}

func TestRecordsDoNotAllocate(t *testing.T) {
	for _, size := range []int{1, smallRecord, smallRecord + 1, maxRecord} {
		s, b := sender{}, make([]byte, size)
		// The race detector makes the pool drop a quarter of its items, which the mean rounds away.
		allocations := testing.AllocsPerRun(100, func() {
			s.addRecord(b, false)
			s.wrote(len(s.records))
		})
		if allocations > 0 || s.large != nil || cap(s.records) > 2*smallRecord {
			t.Errorf("a record of %d bytes takes %v allocations, and leaves a buffer of %d", size, allocations, cap(s.records))
		}
	}
}
