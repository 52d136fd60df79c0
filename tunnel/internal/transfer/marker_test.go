package transfer

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/netem"
	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/socket"
)

// A marker's offset is its nonce, so it must differ from that of every chunk.
func TestMarkersNeverStartAChunk(t *testing.T) {
	chunks := []chunk{{span: span{0, 3}, state: inFlight}, {span: span{3, 4}, state: inFlight}, {span: span{4, 9}, state: waiting}}
	var m marker
	var offsets []int64
	for m.place(chunks) {
		offsets = append(offsets, m.offset)
	}
	if want := []int64{2, 1}; !slices.Equal(offsets, want) {
		t.Errorf("the markers are at %v, want %v", offsets, want)
	}
}

// The first timeout also sends a probe, because nothing is known about its cause yet.
func TestProbesResumeWhenOnlyMarkersArrive(t *testing.T) {
	now, p := time.Unix(1, 0), congestion.Path{Pace: 1e6, Window: 1e6}
	s, r := sender{path: new(end)}, receiver{}
	s.addChunks(now, make([]byte, 3*maxChunk))
	for timeouts := 1; timeouts <= maxMarkers+1; timeouts++ {
		now = now.Add(time.Second)
		s.nextChunk(now, p)
		s.nextChunk(now, p)
		now = now.Add(time.Second)
		s.expire(now)
		if probed, want := !s.probed.IsZero(), timeouts == 1 || timeouts > maxMarkers; probed != want {
			t.Fatalf("timeout %d sent a probe: %v", timeouts, probed)
		}
		m, _, _ := s.nextChunk(now, p)
		r.addChunk(now, m.from, make([]byte, m.len()))
		s.receive(now, r.receipt(now, 0), p)
		if timeouts <= maxMarkers && (s.inFlight > 0 || !s.isRepairing()) {
			t.Fatalf("marker %d left %d bytes in flight", timeouts, s.inFlight)
		}
	}
}

// QUIC would repeat its packets many times a second, and most of them in vain.
func TestThrottledTransferStaysOffTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link, throttled := netem.Link{Delay: 35 * ms}, netem.Link{Rate: 16e3}
		a, b := newPair(t, link, link, 1)
		a.locked(func() { a.link.Policer = netem.Policer{Rate: throttled.Rate, Burst: 6000} })
		const size = 200e3
		took := transfer(t, a, b, size)
		a.locked(func() {
			if a.streamed > transferFlight+maxProbes*socket.MaxPayload || took > throttled.TransmissionTime(size*5/4) {
				t.Errorf("%d bytes used the stream, and the transfer took %v", a.streamed, took)
			}
		})
	})
}
