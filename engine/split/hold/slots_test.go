package hold

import (
	"slices"
	"testing"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

const (
	sec      = time.Second
	publish2 = "\x34\x06\x00\x01t\x00\x01x"
	pubrec   = "\x50\x02\x00\x01"
	pubrel   = "\x62\x02\x00\x01"
	pubcomp  = "\x70\x02\x00\x01"
)

func TestSynchronousClientWaitsForTheLastReply(t *testing.T) {
	for name, steps := range map[string]struct{ message, first, answer, last string }{
		"QoS 2":                      {publish2, pubrec, pubrel, pubcomp},
		"a command before the reply": {publish1, publish1, puback, puback},
	} {
		c := newMQTTClient(t)
		c.send(steps.message)
		c.now += 10 * sec
		c.receive(steps.first)
		c.send(steps.answer)
		c.now += 600 * ms
		c.receive(steps.last)
		if got := c.send(steps.message); got != blocked {
			t.Errorf("%s: the delivery is %+v, want %+v", name, got, blocked)
		}
	}
}

func TestRepliesArriveBeforeTheSlotsRunOut(t *testing.T) {
	const rounds = 100
	for _, test := range []struct {
		qos, burst  int
		period, rtt time.Duration
		broker      time.Duration // broker is how long the broker takes for each reply.
		maxFrames   int
		mayRefuse   int // Only a second burst shows the rate.
	}{
		{1, 1, 200 * ms, 600 * ms, 0, 23, 0},
		{2, 1, 200 * ms, 600 * ms, 0, 40, 0},
		{1, 1, 900 * ms, 2 * sec, 0, 17, 0},
		{1, 4, sec, 600 * ms, 0, 51, 0},
		{1, 6, 3 * sec, 600 * ms, 0, 100, 2},
		{1, 1, 2100 * ms, 100 * ms, 0, 21, 0}, // A slow sender keeps the whole window.
		{1, 1, 100 * ms, 40 * ms, 200 * ms, 21, 0},
		{1, 1, 100 * ms, 40 * ms, 600 * ms, 40, 0},
		{1, 1, 100 * ms, 40 * ms, 800 * ms, 100, 0},
		{2, 1, 100 * ms, 40 * ms, 200 * ms, 26, 0},
		{1, 1, 500 * ms, 40 * ms, assumedAnswer, 25, 0},
	} {
		c := newMQTTClient(t)
		c.flow.SetRoundTrip(test.rtt)
		leg := test.rtt + test.broker
		var replies, slotsFree []time.Duration
		due, held, frames, refused := stream.Never, 0, 0, 0
		for round := range rounds {
			now := sec + time.Duration(round)*test.period
			if due <= now {
				for range held {
					replies, slotsFree = append(replies, due+leg), append(slotsFree, due+time.Duration(test.qos)*leg)
				}
				c.flow.SetSentAt(due)
				due, held = stream.Never, 0
				frames++
			}
			for ; len(replies) > 0 && replies[0] <= now; replies = replies[1:] {
				c.now = min(replies[0], now-blockedGap) // No message may count as blocked by coincidence.
				c.receive([]string{1: puback, 2: pubrec}[test.qos])
			}
			slotsFree = slices.DeleteFunc(slotsFree, func(at time.Duration) bool { return at <= now })
			c.now = now
			for range test.burst {
				if held+len(slotsFree) == keepalive.AssumedLimit {
					refused++
					continue
				}
				d := c.send([]string{1: publish1, 2: publish2}[test.qos])
				due = min(due, now+d.Wait)
				held++
			}
		}
		if refused > test.mayRefuse || frames > test.maxFrames {
			t.Errorf("%+v: %d refused, in %d frames", test, refused, frames)
		}
	}
}
