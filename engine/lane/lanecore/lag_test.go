package lanecore

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
)

// A loadedLane is a writer on a slow CPU, in virtual time. Its readings arrive at a steady rate.
type loadedLane struct {
	load     float64 // load is the share of the CPU that modelling all readings would take.
	peerLoad float64 // peerLoad is the same for the peer's CPU.
	linkFull bool
}

// run returns the share of the readings that were modelled, and how long the last one took to be decoded.
func (c loadedLane) run(t *testing.T) (modelled float64, delay time.Duration) {
	const (
		interval, readings, warmUp = 500 * time.Microsecond, 5000, 3500
		rtt                        = 10 * time.Millisecond
		controlBytes               = 16 // The model makes this much of a reading, and the fast path nearly none.
	)
	codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
	if err != nil {
		t.Fatal(err)
	}
	m, random := &codec.Merger, rand.New(rand.NewPCG(1, 2))
	var l lag
	var now, peerBusy time.Duration
	var decoded []time.Duration // decoded holds the times at which the peer finishes each frame.
	var counted, control, acked int
	for next := 0; next < readings; {
		now = max(now, time.Duration(next)*interval+5*time.Millisecond)
		for acked < len(decoded) && decoded[acked]+rtt <= now {
			acked++
		}
		l.acknowledged(now, uint64(acked), rtt)
		l.beginPoll(now, c.linkFull, time.Second)
		first := next
		for ; time.Duration(next)*interval <= now && next < readings; next++ {
			_ = m.Add(now, udpPacket(0, 4000, fmt.Sprintf(`{"id":"%016x%016x"}`, random.Uint64(), random.Uint64())))
		}
		m.SetLate(l.late(now))
		frame, _, err := wire.ParseFrame(m.Flush(nil, now, aggregate.FlushWindow))
		if err != nil {
			t.Fatal(err)
		}
		work := float64(interval) * float64(len(frame.Control)) / controlBytes
		m.Took(time.Duration(work * c.load))
		now += time.Duration(work * c.load)
		l.encoded(now, m.Stats().Frames)
		peerBusy = max(peerBusy, now) + time.Duration(work*c.peerLoad)
		decoded = append(decoded, peerBusy)
		if next > warmUp {
			counted, control = counted+next-first, control+len(frame.Control)
		}
	}
	return float64(control) / controlBytes / float64(counted), peerBusy - readings*interval
}

func TestModelYieldsOnlyToTheCPU(t *testing.T) {
	for name, tt := range map[string]struct {
		loadedLane
		least, most float64
		delay       time.Duration
	}{
		"a busy CPU that keeps up":   {loadedLane{load: 0.8}, 1, 2, 20 * time.Millisecond},
		"a slight overload":          {loadedLane{load: 1.25}, 0.7, 0.9, 100 * time.Millisecond},
		"twice that load":            {loadedLane{load: 2.5}, 0.3, 0.5, 100 * time.Millisecond},
		"an overloaded peer":         {loadedLane{load: 0.8, peerLoad: 1.6}, 0.4, 0.7, 400 * time.Millisecond},
		"an overload on a full link": {loadedLane{load: 1.1, linkFull: true}, 1, 2, time.Second},
	} {
		modelled, delay := tt.run(t)
		t.Logf("%s: %.2f modelled, delay %v", name, modelled, delay)
		if modelled < tt.least || modelled > tt.most || delay > tt.delay {
			t.Errorf("%s: want from %.2f to %.2f modelled within %v", name, tt.least, tt.most, tt.delay)
		}
	}
}

func TestPeerIsLateOnlyByItsOwnReport(t *testing.T) {
	const rtt, due = 10 * time.Second, 20*time.Second + peerMargin
	var l lag
	late := func(now time.Duration, held bool) time.Duration {
		l.beginPoll(now, held, rtt)
		return l.late(now)
	}
	l.encoded(0, 1)
	l.acknowledged(due, 0, rtt)
	if late(due+time.Second, false) != 0 {
		t.Error("the peer is late within its margin, or by its silence")
	}
	l.acknowledged(due+time.Second, 0, rtt)
	if late(due+time.Second, false) != time.Second {
		t.Error("the peer's delay is not seen")
	}
	if late(due+time.Second, true) != -rtt {
		t.Error("the peer is late while the link is full")
	}
	l.acknowledged(2*due, 1, rtt)
	if late(2*due, false) != 0 {
		t.Error("the peer is late after it has caught up")
	}
}
