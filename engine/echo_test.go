package engine

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/version"
	"sheaf/engine/wire"
)

func introduce(i int, l *laneRunner) {
	l.introduction = introduction{program: "v1", mtu: 1400 + i, wall: time.Now, unasked: true}
}

// The offset follows both clocks when they are set, and an idle lane carries nothing for it.
func TestAbout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set [2]atomic.Int64
		set[1].Store(int64(time.Hour))
		b, ends := newThinBench(t, func(i int, l *laneRunner) {
			introduce(i, l)
			l.introduction.wall = func() time.Time { return time.Now().Add(time.Duration(set[i].Load())) }
		})
		want := func(offset time.Duration) {
			t.Helper()
			time.Sleep(time.Hour)
			const way = 10 * time.Millisecond // of which this stream does not tell
			if got := b.ends[0].about(); got == nil || *got != (About{Program: "v1", ClockOffset: offset - way, MTU: 1401}) {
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
				if rtt, err := b.ends[n%2].ping(t.Context()); rtt != 20*time.Millisecond || err != nil {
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

func TestNoEchoesForVersion4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ends := newThinBench(t, func(i int, l *laneRunner) {
			introduce(i, l)
			l.self.Max = wire.EchoVersion - uint8(i)
		})
		_, err := b.ends[0].ping(t.Context())
		b.send(0, "packet")
		time.Sleep(time.Second)
		if err != errNoEchoes || b.ends[0].about() != nil || len(b.received(1)) != 1 || ends[0].ended() != nil {
			t.Errorf("%v; %q came; %v", err, b.received(1), ends[0].ended())
		}
	})
}

// A reply before its request answers nothing.
func TestPingUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ends := newThinBench(t, introduce)
		_, _ = ends[1].Write(wire.AppendEcho(nil, wire.Echo{Reply: true, ID: 1}))
		time.Sleep(time.Second)
		ends[0].out.mu.Lock()
		ends[0].out.cut = true
		ends[0].out.mu.Unlock()
		if _, err := b.ends[0].ping(t.Context()); err != errNoReply {
			t.Error(err)
		}
	})
}

func TestPingOnAllCarriers(t *testing.T) {
	for _, carrier := range []string{"quic", "tls", "plain"} {
		clients, broker, _ := userspace(t, echoServer(t), carrier)
		waitUp(t, clients, broker)
		for name, s := range map[string]*site{"broker": clients, "clients": broker} {
			p, err := s.g.Ping(t.Context(), name)
			if err != nil || p.Carrier != carrier || p.Lanes[0].RTT <= 0 || p.Lanes[1].RTT <= 0 || p.Link <= 0 {
				t.Errorf("%s: %+v, %v", carrier, p, err)
			}
			if a := s.g.Status().Peers[0].About; a == nil || a.Program != version.Get().Short() || a.MTU != 1500 || a.ClockOffset.Abs() > pingTimeout {
				t.Errorf("%s: %+v", carrier, a)
			}
		}
	}
}
