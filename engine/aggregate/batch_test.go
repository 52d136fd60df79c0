package aggregate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
)

var (
	newMessage     = traits{tcp: true, payload: true, message: parsers.ClassData}
	retransmission = traits{tcp: true, payload: true, message: parsers.ClassData, old: true}
	ackMessage     = traits{tcp: true, payload: true, message: parsers.ClassAck}
)

// steady feeds the schedule one flow's segments at a fixed interval. It returns the size and the
// longest delay of the last frame that was sent, and the time of the last segment.
func (s timed) steady(t traits, interval time.Duration, n int) (packets int, delay, now time.Duration) {
	var f pace
	var h habits
	for range n {
		now += interval
		if at, _, ok := s.deadline(); ok && at < now {
			packets, delay, f.inFrame = s.packets, at-s.oldest, 0
			s.flushed(at)
		}
		s.add(now, s.classify(now, t, &f), one())
		s.foresee(&h, 0)
	}
	return packets, delay, now
}

func TestLongWindow(t *testing.T) {
	for _, c := range []struct {
		name             string
		traits           traits
		window, interval time.Duration
		packets          int
		delay            time.Duration
	}{
		{"a dense feed fills the window", newMessage, 2000 * ms, 9 * ms, 222, 2000 * ms},
		{"a batch ends with its last expected burst", newMessage, 2000 * ms, 700 * ms, 3, 1425 * ms},
		{"no second burst is certain to fit", newMessage, 1000 * ms, 950 * ms, 1, 0},
		{"a sparse feed", newMessage, 2000 * ms, time.Minute, 1, 0},
		{"retransmissions", retransmission, 2000 * ms, 200 * ms, 1, 0},
		{"acknowledgements", ackMessage, 2000 * ms, 2 * ms, 13, burstWindow},
	} {
		packets, delay, _ := configured(t, Config{Window: c.window}).steady(c.traits, c.interval, 1000)
		if packets != c.packets || delay > c.delay || delay < c.delay-burstWindow {
			t.Errorf("%s: %d packets after %v, want %d after %v", c.name, packets, delay, c.packets, c.delay)
		}
	}
}

func TestWhatEndsABatch(t *testing.T) {
	s := configured(t, Config{Window: time.Second})
	_, _, now := s.steady(newMessage, 100*ms, 100)
	s.flushed(now)
	s.classify(now, newMessage, &pace{})
	s.copies(3, now, set(3))
	s.ack(now, &groupWait{})
	s.due(now+time.Second, FlushWindow)
	s.add(now, patience{class: parsers.ClassPing, limit: 100 * ms}, one())
	s.due(now+100*ms, FlushPing)
	s.urgent(now)
	s.goes(now, FlushUrgent)
	s.ack(now, &groupWait{}) // It waits for the next batch.
	s.goes(now+time.Second, FlushWindow)
	now += time.Second // The feed has stopped.
	s.ack(now, &groupWait{})
	s.due(now+25*ms, FlushAck)
}

func TestResponsesToBatchesRequestNoAcknowledgement(t *testing.T) {
	for window, want := range map[time.Duration]bool{burstWindow: true, burstWindow + 1: false} {
		s := configured(t, Config{Window: window})
		if s.steady(ackMessage, ms, 5); s.asks != want {
			t.Errorf("window %v: asks is %v", window, s.asks)
		}
	}
}

func TestSegmentsOfOneMessageShareAFrame(t *testing.T) {
	for first, want := range map[int]Reason{minFullSegment: FlushWindow, minFullSegment - 1: FlushAlone} {
		m := newMerger(t, Config{})
		var seq uint32
		var now time.Duration
		send := func(flags uint8, payload []byte) Reason {
			add(t, m, now, segment{Client: 1, Flags: flags, Seq: seq, Payload: payload}.Packet())
			seq += uint32(len(payload))
			_, why, _ := m.Deadline()
			return why
		}
		message := codectest.Publish("a", strings.Repeat("x", 600), 0)
		for ; now < 10*time.Second; now += time.Second {
			m.Flush(nil, now, send(0x18, message))
		}
		if got := send(0x10, message[:first]); got != want {
			t.Errorf("the first %d bytes are due for %v, want %v", first, got, want)
		} else if got == FlushWindow && send(0x18, message[first:]) != FlushAlone {
			t.Error("the complete message still waits")
		}
	}
}

func TestBatchEndsWhenItFillsAPacket(t *testing.T) {
	for interval, want := range map[time.Duration]int{
		5 * ms:  fullBatch,
		ms / 10: int(burstWindow/(ms/10)) * 17, // A batch is never shorter than a burst.
	} {
		m, random := newMerger(t, Config{Window: 2 * time.Second}), rand.NewPCG(1, 2)
		s, size := segment{Client: 1, Flags: 0x18}, 0
		for i := range time.Duration(3000) {
			now := time.Second + i*interval - max(20-i, 0)*40*ms // The first bursts start the batching.
			if at, why, ok := m.Deadline(); ok && at < now {
				size = len(m.Flush(nil, at, why))
			}
			s.Payload = codectest.Publish("a", fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()), 0)
			add(t, m, now, s.Packet())
			s.Seq += uint32(len(s.Payload))
		}
		if size < want*9/10 || size > want*11/10 {
			t.Errorf("a message every %v: the last frame has %d bytes, want about %d", interval, size, want)
		}
	}
}
