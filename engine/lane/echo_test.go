package lane

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

func introduce(i int, l *Lane) {
	l.Self = Identity{Program: "v1", MTU: 1400 + i, Wall: time.Now, Announce: true}
}

// The offset follows both clocks when they are set, and an idle lane carries nothing for it.
func TestAbout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set [2]atomic.Int64
		set[1].Store(int64(time.Hour))
		b, ends := newThinBench(t, func(i int, l *Lane) {
			introduce(i, l)
			l.Self.Wall = func() time.Time { return time.Now().Add(time.Duration(set[i].Load())) }
		})
		want := func(offset time.Duration) {
			t.Helper()
			time.Sleep(time.Hour)
			const way = 10 * time.Millisecond // of which this stream does not tell
			if got := b.ends[0].About(); got == nil || *got != (status.About{Program: "v1", ClockOffset: offset - way, MTU: 1401}) {
				t.Fatalf("%+v, want an offset of %v", got, offset)
			}
		}
		want(time.Hour)
		set[0].Store(int64(time.Hour))
		want(0)
		if n := ends[0].writes.Load() + ends[1].writes.Load(); n != 0 {
			t.Errorf("%d writes on an idle lane", n)
		}
		set[1].Add(int64(clockStep))
		b.send(1, "at the step")
		want(0)
		set[1].Add(int64(time.Millisecond))
		b.send(1, "past it")
		want(clockStep + time.Millisecond)
	})
}

func TestPingsBetweenFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ends := newThinBench(t, introduce)
		var all sync.WaitGroup
		for n := range 100 {
			b.send(n%2, "packet")
			all.Go(func() {
				if rtt, err := b.ends[n%2].Ping(t.Context()); rtt != 20*time.Millisecond || err != nil {
					t.Errorf("ping %d: %v, %v", n, rtt, err)
				}
			})
			time.Sleep(time.Duration(n%3) * time.Millisecond)
		}
		all.Wait()
		time.Sleep(time.Second)
		if n := len(b.received(0)) + len(b.received(1)); n != 100 || ends[0].ended() != nil {
			t.Errorf("%d packets; %v", n, ends[0].ended())
		}
	})
}

// A reply before its request answers nothing.
func TestPingUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ends := newThinBench(t, introduce)
		_, _ = ends[1].Write(wire.AppendEcho(nil, wire.Echo{Reply: true, ID: 1}))
		time.Sleep(time.Second)
		ends[0].out.setCut(true)
		if _, err := b.ends[0].Ping(t.Context()); !errors.Is(err, errNoReply) {
			t.Error(err)
		}
	})
}
