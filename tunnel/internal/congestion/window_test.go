package congestion

import (
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/internal/testbed/netem"
)

// A bottleneck is a link with an unlimited buffer. Its rate is in bytes per second.
type bottleneck struct {
	rate        int
	rtt, jitter time.Duration
}

// saturate sends as much as the window allows over each link in sequence. It
// returns the utilisation and the mean queueing delay during the second half of
// the time on the last link.
func saturate(links ...bottleneck) (utilisation float64, queued time.Duration) {
	var e Estimator
	var acks []time.Time
	now, queue, acked := time.Unix(1, 0), netem.NewQueue(rand.New(rand.NewPCG(1, 1))), 0
	for _, link := range links {
		transmit := Path{Rate: link.rate}.TransmitTime(fullPacket)
		half := 50 * (link.rtt + link.jitter + transmit + targetDelay)
		var sent, waited time.Duration
		for start := now; now.Sub(start) < 2*half; acked++ {
			// The first packets go one at a time, like a handshake and sparse traffic.
			for e.Path().InFlight == 0 || acked > 8 && e.Path().InFlight < e.Path().Window {
				wait := queue.Backlog(now)
				trip, _ := queue.Send(netem.Link{Delay: link.rtt, Jitter: link.jitter, Rate: 8 * link.rate}, now, fullPacket)
				e.Sent(now, Packet{Number: int64(len(acks)), Size: fullPacket})
				acks = append(acks, now.Add(trip))
				if now.Sub(start) >= half {
					sent, waited = sent+1, waited+wait
				}
			}
			now = now.Add(max(acks[acked].Sub(now), 0))
			e.Acked(now, Ack{Largest: int64(acked), Covers: func(int64) bool { return true }})
		}
		utilisation, queued = float64(sent*transmit)/float64(half), waited/sent
	}
	return utilisation, queued
}

func TestWindowFillsTheLinkButNotItsBuffer(t *testing.T) {
	const ms = time.Millisecond
	for name, links := range map[string][]bottleneck{
		"radio":       {{600, 100 * ms, 0}},
		"cellular":    {{32e3, 80 * ms, 0}},
		"satellite":   {{1e6, 600 * ms, 0}},
		"LAN":         {{1e7, ms, 0}},
		"jitter":      {{1e6, 50 * ms, 100 * ms}},
		"NB-IoT":      {{2500, 1500 * ms, 4500 * ms}},
		"rate falls":  {{1e6, 80 * ms, 0}, {1e5, 80 * ms, 0}},
		"rate rises":  {{1e4, 600 * ms, 0}, {1e6, 600 * ms, 0}},
		"delay rises": {{1e6, 40 * ms, 0}, {1e6, 600 * ms, 0}},
		"delay falls": {{1e6, 600 * ms, 0}, {1e6, 40 * ms, 0}},
	} {
		last := links[len(links)-1]
		limit := 3*targetDelay + last.jitter + Path{Rate: last.rate}.TransmitTime(2*fullPacket)
		utilisation, queued := saturate(links...)
		t.Logf("%s: utilisation %.2f, queue %v", name, utilisation, queued)
		if utilisation < 0.85 || queued > limit {
			t.Errorf("%s: want a utilisation of 0.85 and a queue of at most %v", name, limit)
		}
	}
}

// A first burst leaves the link idle for a round trip, and then builds a queue.
func TestFirstRoundDoesNotUnderstateTheLink(t *testing.T) {
	const rate, rtt = 32_000, 600 * time.Millisecond
	start := time.Unix(1, 0)
	w := window{base: rtt, shortest: rtt}
	w.followEstimate(rate)
	before, queued := w.limit(), rtt+4*targetDelay
	w.adjust(start.Add(3*rtt), round{start: start, paced: true, samples: 1, bytes: before, peak: before, least: queued, most: queued, sum: queued})
	if after := w.limit(); after < before*9/10 {
		t.Errorf("the window fell from %d to %d bytes", before, after)
	}
}

func TestWindowReopensAfterAPolicer(t *testing.T) {
	const rtt = 100 * time.Millisecond
	for quiet, reopens := range map[time.Duration]bool{policerMemory: false, policerMemory + 1: true} {
		now := time.Unix(1, 0)
		w := window{size: minWindow, tested: true, gentle: gentleRounds, base: rtt, shortest: rtt}
		heavyLoss := round{start: now, paced: true, samples: 1, lost: 2 * lossMargin, peak: minWindow, least: rtt, sum: rtt}
		w.adjust(now, heavyLoss)
		w.adjust(now.Add(quiet), round{start: now, samples: 1, least: rtt, sum: rtt})
		if size := w.limit(); (size >= queuedWindow) != reopens {
			t.Errorf("%v after the last loss, the window has %d bytes", quiet, size)
		}
	}
}

// The other signs of a limit pass after some rounds, and CUBIC alone must then set the growth.
func TestSlowStartEndsForGoodAtCongestion(t *testing.T) {
	const rtt, size, rate = 100 * time.Millisecond, 10 * fullPacket, 1e6
	for _, hasBackedOff := range []bool{false, true} {
		w := window{size: size, base: rtt, shortest: rtt, round: round{samples: 1, peak: size, least: rtt, most: rtt, sum: rtt}}
		want := size + fullPacket
		if hasBackedOff {
			w.backoff.reduce(time.Unix(1, 0), round{bytes: size, lost: fullPacket}, size)
			want = size
		}
		w.slowStart(fullPacket, rate)
		if w.limit() != want {
			t.Errorf("after congestion: %v; a receipt makes the window %d bytes, want %d", hasBackedOff, w.limit(), want)
		}
	}
}

// The window reacts to a loss only at the end of its round, and must not grow until then.
func TestSlowStartPausesAtALoss(t *testing.T) {
	const rtt = 50 * time.Millisecond
	for lost, want := range map[int]int{0: initialWindow + fullPacket, fullPacket: initialWindow} {
		w := window{size: initialWindow, base: rtt, round: round{samples: 1, least: rtt, sum: rtt, peak: initialWindow}}
		w.lose(lost, rtt)
		w.slowStart(fullPacket, 0)
		if w.size != want {
			t.Errorf("after the loss of %d bytes and a receipt, the window is %d, want %d", lost, w.size, want)
		}
	}
}

// TCP keeps two packets in a bottleneck's queue, and would starve a smaller window. A policer has no queue.
func TestLossLeavesTwoPacketsInAQueue(t *testing.T) {
	const shortest = 50 * time.Millisecond
	for _, c := range []struct {
		name       string
		rtt        time.Duration
		size, want int
	}{
		{"with a queue", 2 * shortest, 3 * fullPacket, queuedWindow},
		{"with a queue and a window that is already smaller", 2 * shortest, fullPacket, fullPacket},
		{"without a queue", shortest, 3 * fullPacket, 3 * fullPacket / 2},
	} {
		w := window{size: c.size, base: shortest, shortest: shortest}
		w.shrink(time.Unix(1, 0), round{least: c.rtt, bytes: fullPacket, lost: 2 * fullPacket}, float64(c.size))
		if w.size != c.want {
			t.Errorf("%s, loss shrinks the window from %d to %d, want %d", c.name, c.size, w.size, c.want)
		}
	}
}
