package stream

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "sheaf/internal/testbed/rapidseed"
)

// datagramsPerRound lets a device announce itself with six messages, and then send rounds of messages that are spacing
// apart. It returns the datagrams of both directions that a round takes in the end.
func datagramsPerRound(t *testing.T, d Delivery, messages int, spacing, period time.Duration) float64 {
	const settling, counted = 20, 20
	p := newPair(t)
	client, _ := p.connect(1)
	for range 6 {
		client.Write(p.now, []byte("m"), d)
		p.run(300 * ms)
	}

	datagrams := 0
	for round := range settling + counted {
		if round == settling {
			datagrams = 0
		}
		end := p.now + period
		for range messages {
			client.Write(p.now, []byte("m"), d)
			datagrams += p.run(spacing)
		}
		datagrams += p.run(end - p.now)
	}
	return float64(datagrams) / counted
}

func TestProbeDoesNotCauseTheNextProbe(t *testing.T) {
	for _, test := range []struct {
		messages int
		period   time.Duration
		want     float64
	}{
		{1, 10100 * ms, 2}, {1, 12 * time.Second, 2}, {1, 15 * time.Second, 2}, {1, time.Minute, 2},
		// A burst needs its probe, but its first message must not ask as well.
		{2, 15 * time.Second, 4}, {2, 20 * time.Second, 4}, {3, 20 * time.Second, 5}, {3, time.Minute, 6},
	} {
		if got := datagramsPerRound(t, Delivery{Kind: OneWay}, test.messages, 300*ms, test.period); got != test.want {
			t.Errorf("%d messages every %v take %v datagrams, want %v", test.messages, test.period, got, test.want)
		}
	}
}

func TestOneWayMessagesCostNoMoreThanRequests(t *testing.T) {
	for _, maxReveal := range []time.Duration{0, time.Second, 3 * time.Second} {
		for messages := 1; messages <= 5; messages++ {
			for _, spacing := range []time.Duration{300 * ms, 2 * time.Second, 5 * time.Second} {
				for period := time.Duration(messages)*spacing + 100*ms; period < time.Minute; period += 1700 * ms {
					got := datagramsPerRound(t, Delivery{Kind: OneWay, MaxReveal: maxReveal}, messages, spacing, period)
					if want := float64(2 * messages); got > want {
						t.Errorf("with a MaxReveal of %v, %d messages %v apart every %v take %v datagrams, want at most %v",
							maxReveal, messages, spacing, period, got, want)
					}
				}
			}
		}
	}
}

// The peer notices a lost frame when the next one arrives, and the lane repeats a frame that asks. Each frame that does
// not ask therefore needs a successor in time, whichever frames are lost.
func TestEveryLossIsRevealedInTime(t *testing.T) {
	gaps := rapid.SampledFrom([]time.Duration{0, 300 * ms, 2 * time.Second, 9 * time.Second, 15 * time.Second, time.Minute})
	limits := rapid.SampledFrom([]time.Duration{0, 0, time.Second, 4 * time.Second, time.Minute})
	rapid.Check(t, func(rt *rapid.T) {
		p := newPair(t)
		client, _ := p.connect(1)
		limit, due := minReveal, Never
		send := func() {
			if p.now > due {
				rt.Fatalf("a frame left %v after the time by which it had to reveal a loss", p.now-due)
			}
			due = p.now + limit
			if p.pass(p.site).asks {
				limit, due = minReveal, Never
				p.pass(p.hub)
			}
		}

		for range rapid.IntRange(1, 40).Draw(rt, "messages") {
			d := Delivery{Kind: OneWay, MaxReveal: limits.Draw(rt, "limit")}
			if d.MaxReveal > 0 {
				limit = min(limit, d.MaxReveal)
			}
			client.Write(p.now, []byte("m"), d)
			next := p.now + gaps.Draw(rt, "gap")
			for p.site.Deadline() <= next {
				p.now = max(p.now, p.site.Deadline())
				send()
			}
			p.now = next
		}
		if at := p.site.Deadline(); at > due {
			rt.Fatalf("the last frame's loss is revealed at %v, want by %v", at, due)
		}
	})
}

func TestFrequentMessagesNeedNoProbeDespiteMaxReveal(t *testing.T) {
	d := Delivery{Kind: OneWay, MaxReveal: 3 * time.Second}
	if got := datagramsPerRound(t, d, 1, 0, 2*time.Second); got > 1.1 {
		t.Errorf("a message every 2 s takes %v datagrams, want about 1", got)
	}
}
