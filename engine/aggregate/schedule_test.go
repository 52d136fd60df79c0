package aggregate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/internal/schedule"
)

// A sender whose congestion window is full must not wait for the delay of a thin flow's ACK.
func TestOneAckForManySegmentsIsBusy(t *testing.T) {
	for segments, want := range map[int]Reason{3: FlushAck, 4: FlushWindow} {
		ends := newPair(t, Config{}).ends
		data := segment{Client: 1, Flags: 0x18, Seq: 1<<32 - 20, Payload: []byte("abc")}
		for now := time.Second; now <= 3*time.Second; now += time.Second {
			cross := func(from int) {
				if _, _, err := ends[1-from].Expander.Expand(ends[from].Merger.Flush(nil, now, FlushEnd)); err != nil {
					t.Fatal(err)
				}
			}
			for range segments {
				add(t, &ends[0].Merger, now, data.Packet())
				data.Seq += uint32(len(data.Payload))
			}
			cross(0)
			add(t, &ends[1].Merger, now, segment{Client: 1, Down: true, Flags: 0x10, Ack: data.Seq}.Packet())
			if _, why, _ := ends[1].Merger.Deadline(); now > time.Second && why != want {
				t.Errorf("the ACK of %d segments is due for %v, want %v", segments, why, want)
			}
			cross(1)
		}
	}
}

// Two clients ping in one frame, and the host of one repeats its ping meanwhile.
func TestPingsAndAnswersShareFrames(t *testing.T) {
	p := newPair(t, Config{})
	send := func(d int, now time.Duration, client int, seq, ack uint32, payload ...byte) {
		p.add(d, now, segment{Client: client, Down: d == 1, Flags: 0x10, Seq: seq, Ack: ack, Payload: payload}.Packet())
	}
	asks := func(d int, now time.Duration, want bool) {
		t.Helper()
		p.flush(d, now)
		if p.ends[d].Merger.Asks() != want {
			t.Errorf("the frame asks: %v", !want)
		}
	}
	for d, kind := range []byte{0xc0, 0xd0} {
		send(d, ms, 1, 1, 1, kind, 0)
		send(d, ms, 2, 1, 1, kind, 0)
		asks(d, ms, true)
	}
	due := func(d int, want time.Duration, reason Reason) {
		t.Helper()
		if at, why, ok := p.ends[d].Merger.Deadline(); !ok || at != want || why != reason {
			t.Errorf("due at %v for %v (%v), want %v for %v", at, why, ok, want, reason)
		}
	}
	const now = time.Minute
	send(0, now, 1, 3, 3, 0xc0, 0)
	send(0, now+50*ms, 2, 3, 3, 0xc0, 0)
	send(0, now+60*ms, 1, 3, 3, 0xc0, 0)
	due(0, now+100*ms, FlushPing)
	asks(0, now+100*ms, true)
	send(1, now+101*ms, 1, 3, 5, 0xd0, 0)
	due(1, now+106*ms, FlushPing)
	send(1, now+102*ms, 2, 3, 5, 0xd0, 0)
	due(1, now+102*ms, FlushComplete)
	asks(1, now+102*ms, false)
	send(0, now+103*ms, 1, 5, 5)
	due(0, now+253*ms, FlushPing)
	asks(0, now+253*ms, false)
}

// A device has some topics in turn, and another device follows the first of them.
func TestGapsAreLearnedByTopic(t *testing.T) {
	for _, tt := range []struct {
		similarity Similarity
		want       []time.Duration // by topic
	}{
		{ByAll, []time.Duration{5 * ms, 0, 0}},
		{ByAll, []time.Duration{ms, 5 * ms, ms, ms}}, // The history holds three topics, so each is predicted by the previous message.
		{ByNothing, []time.Duration{0, 5 * ms, 0}},   // Topics are ignored.
	} {
		m := newMerger(t, Config{Similarity: tt.similarity})
		var seq [2]uint32
		waits := func(now time.Duration, client, topic int) time.Duration {
			b := codectest.Publish(fmt.Sprint(client, "/", topic), "a", 0)
			add(t, m, now, segment{Client: client, Flags: 0x18, Seq: seq[client], Payload: b}.Packet())
			seq[client] += uint32(len(b))
			at, why, _ := m.Deadline()
			m.Flush(nil, now, why)
			return at - now
		}
		for i := range 20 {
			now, topic := time.Duration(i)*time.Second, i%len(tt.want)
			if got := waits(now, 0, topic); i > 10 && got != tt.want[topic] {
				t.Errorf("%v: topic %d waits %v", tt, topic, got)
			}
			if topic == 0 {
				waits(now+2*ms, 1, 0)
			}
		}
	}
}

func TestSegmentsOfOneMessageShareAFrame(t *testing.T) {
	const minFullSegment = 496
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
		5 * ms:  1050,
		ms / 10: 250 * 17, // A batch is never shorter than a burst.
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

func TestReasonsMatchTheScheduler(t *testing.T) {
	for from, want := range map[schedule.Reason]Reason{
		schedule.ReasonWindow: FlushWindow, schedule.ReasonQuiet: FlushQuiet, schedule.ReasonAck: FlushAck,
		schedule.ReasonUrgent: FlushUrgent, schedule.ReasonComplete: FlushComplete, schedule.ReasonFull: FlushFull,
		schedule.ReasonAlone: FlushAlone, schedule.ReasonPing: FlushPing,
	} {
		if Reason(from) != want {
			t.Errorf("%v is reported as %v", want, Reason(from))
		}
	}
}

// The Merger must tell the scheduler of the peer's frames, or it cannot see what released a message.
func TestMessageReleasedByAResponseIsNotBatched(t *testing.T) {
	for response, want := range map[bool]time.Duration{true: 25 * ms, false: 2 * time.Second} {
		p := newPair(t, Config{Window: 2 * time.Second})
		m, now := &p.ends[0].Merger, time.Second
		var seq [2]uint32
		publish := func(client int) {
			b := codectest.Publish("a", "b", 0)
			p.add(0, now, segment{Client: client, Flags: 0x18, Seq: seq[client], Payload: b}.Packet())
			seq[client] += uint32(len(b))
		}
		publish(1)
		for range 20 { // Another client keeps the lane batching.
			now += 100 * ms
			publish(0)
		}
		p.flush(0, now)
		now += 10 * ms
		if response {
			p.add(1, now, segment{Client: 1, Down: true, Flags: 0x10, Ack: seq[1]}.Packet())
			p.flush(1, now)
		}
		publish(1)
		if at, _, _ := m.Deadline(); at-now != want {
			t.Errorf("response %v: the message waits %v, want %v", response, at-now, want)
		}
	}
}
