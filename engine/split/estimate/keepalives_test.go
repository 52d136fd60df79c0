package estimate

import (
	"testing"
	"time"

	"sheaf/engine/split/beat"
	"sheaf/tunnel"
)

// Without a statement, the far gateway must arrive at the near one's count from the pace alone.
func TestFarGatewayGuessesBeatsFromThePace(t *testing.T) {
	const beats, interval = 100, 10 * time.Second
	for name, c := range map[string]struct {
		pulse       beat.Pulse
		forth, back int
	}{
		"heartbeat": {beat.Pulse{Interval: interval, Size: 8}, TCPHeaders + 8, TCPHeaders},
		"ping":      {beat.Pulse{Interval: interval, Size: 6, AnswerSize: 2}, 2*TCPHeaders + 6, TCPHeaders + 2},
	} {
		var near, far Tally
		a, b := near.Open(0, tunnel.Sent, false), far.Open(0, tunnel.Received, false)
		a.Take()
		b.Take()
		pulses := [beat.Layers]beat.Pulse{c.pulse}
		for i := range time.Duration(beats) {
			now := (i + 1) * interval
			a.AssumeBeats(now, tunnel.Sent, pulses)
			a.Beat(c.pulse)
			b.AssumeBeats(now, tunnel.Received, pulses)
		}

		if got, want := a.Take(), toward(tunnel.Sent, beats*c.forth, beats*c.back); got != want {
			t.Errorf("%s: the near gateway counts %v, want %v", name, got, want)
		}
		if got, want := b.Take(), toward(tunnel.Received, beats*c.forth, beats*c.back); got != want {
			t.Errorf("%s: the far gateway counts %v, want %v", name, got, want)
		}
		if _, due := near.Statement(); due {
			t.Errorf("%s: a statement is due, want none for a correct guess", name)
		}
	}
}

func TestNoBeatsAreGuessedForAHostThatKeepsSending(t *testing.T) {
	var far Tally
	c := far.Open(0, tunnel.Received, false)
	for i := range time.Duration(100) {
		now := (i + 1) * 9 * time.Second
		c.Take()
		c.AssumeBeats(now, tunnel.Received, [beat.Layers]beat.Pulse{{Interval: 10 * time.Second, Size: 8}})
		if got := c.Take(); got.Sum() != 0 {
			t.Fatalf("at %v, %v was guessed for beats, want nothing", now, got)
		}
		c.Received(now, 20)
	}
}
