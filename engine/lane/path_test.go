package lane

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/lane/lanecore"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

func headerOf(packet []byte) *ip.Header {
	var h ip.Header
	_ = h.Parse(packet)
	return &h
}

// An outage keeps the epoch and adds nothing to the stream, whether the writer is waiting
// for an acknowledgement or for room. The datagrams that were in flight expire.
func TestOutageKeepsTheEpoch(t *testing.T) {
	for _, window := range []int{1 << 16, 1} {
		synctest.Test(t, func(t *testing.T) {
			var wakes, ups atomic.Int64
			w := wirePair(20*time.Millisecond, window)
			b := newBenchWith(t, func(_ int, l *Lane) {
				l.Wake, l.OnUp = func() { wakes.Add(1) }, func() { ups.Add(1) }
			}, w)
			defer b.stop()
			l, segment := b.ends[0], tcpSegment(1, "retransmitted")
			time.Sleep(time.Second)
			w[0].out.setCut(true)
			w[0].setPath(tunnel.Path{InFlight: 100})
			for range 2 {
				b.send(0, "in flight")
				time.Sleep(5 * time.Second)
			}
			w[0].setPath(tunnel.Path{InFlight: 100, Silent: true})
			const minutes = 30
			for i := range minutes {
				time.Sleep(time.Second)
				if enqueue, unreachable := l.Admit(l.Clock(), headerOf(segment)); !enqueue || unreachable != (i > 0) {
					t.Fatalf("minute %d: enqueue %v, unreachable %v", i, enqueue, unreachable)
				}
				l.Enqueue(l.Clock(), segment)
				b.send(0, "stale")
				time.Sleep(time.Minute)
			}
			if enqueue, _ := l.Admit(l.Clock(), headerOf(udpPacket(0, 1, ""))); enqueue || l.Fault(l.Clock()) != errPeerSilent || wakes.Load() != minutes+1 {
				t.Errorf("enqueue UDP: %v, fault: %v, %d wakes", enqueue, l.Fault(l.Clock()), wakes.Load())
			}
			w[0].out.setCut(false)
			w[0].setPath(tunnel.Path{})
			time.Sleep(time.Minute)
			if s, got := l.Snapshot(nil), b.received(1); len(got) != 1 || s.Sent.Frames != 3 || !s.Status.Up || ups.Load() != 3 {
				t.Errorf("%q arrived in %d frames, fault %q, %d calls of OnUp", got, s.Sent.Frames, s.Status.Fault, ups.Load())
			}
			if s := b.ends[1].Snapshot(nil).Status; s.Dropped != 2 || s.DroppedBytes != 2*uint64(len(udpPacket(0, 1, "in flight"))) {
				t.Errorf("%d packets of %d bytes count as too old", s.Dropped, s.DroppedBytes)
			}
		})
	}
}

// After the round trip has fallen, the peer may still take as long to answer as before.
func TestStallTimeRemembersTheSlowestPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, slow := wirePair(20*time.Millisecond, 1<<16), tunnel.Path{RTT: 2 * time.Second}
		w[0].setPath(slow)
		b := newBenchWith(t, func(int, *Lane) {}, w)
		defer b.stop()
		time.Sleep(time.Second)
		w[0].setPath(tunnel.Path{RTT: 40 * time.Millisecond})
		w[1].out.setCut(true)
		b.send(0, "unanswered")
		time.Sleep(lanecore.StallTime(0, slow) - time.Millisecond)
		if ended := b.ends[0].Snapshot(nil).Status.Ended; ended != "" {
			t.Errorf("the epoch ended early: %s", ended)
		}
		time.Sleep(time.Second)
		if b.ends[0].Snapshot(nil).Status.Ended == "" {
			t.Error("the stall was not detected")
		}
	})
}

func TestTenSecondRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := wirePair(11*time.Second, 1<<16) // Every packet is lost once.
		for _, end := range w {
			end.setPath(tunnel.Path{RTT: 10 * time.Second, MinRTT: 10 * time.Second, Rate: 600})
		}
		b := newBenchWith(t, introduce, w)
		defer b.stop()
		time.Sleep(time.Minute)
		b.send(0, "packet")
		rtt, err := b.ends[0].Ping(t.Context())
		time.Sleep(time.Hour)
		if s := b.ends[0].Snapshot(nil); err != nil || rtt != 22*time.Second || !s.Status.Up || s.Sent.Frames != 1 || len(b.received(1)) != 1 {
			t.Errorf("ping %v, %v; %d frames; fault %q", rtt, err, s.Sent.Frames, s.Status.Fault)
		}
	})
}

// Released versions end an epoch after 2 s or eight round trips without an acknowledgement.
func TestReportsIgnoreAFullWindow(t *testing.T) {
	for _, rtt := range []time.Duration{20 * time.Millisecond, time.Second, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := wirePair(0, 1<<16)
			w[1].setPath(tunnel.Path{RTT: 9 * rtt, MinRTT: rtt, Window: 1, InFlight: 1 << 20})
			b := newBench(t, w)
			defer b.stop()
			w[0].setPath(tunnel.Path{RTT: rtt})
			b.send(0, "packet")
			time.Sleep(max(2*time.Second, 8*rtt) / 3)
			if n := b.ends[0].Snapshot(nil).Received.Frames; n != 1 {
				t.Errorf("round trip %v: %d reports", rtt, n)
			}
		})
	}
}

// slowBench returns a running pair of lanes whose first end has a window of two packets.
func slowBench(t *testing.T) *bench {
	w := wirePair(0, 1<<20)
	w[0].setPath(tunnel.Path{RTT: time.Second, Window: 2400})
	b := newBench(t, w)
	t.Cleanup(b.stop)
	time.Sleep(time.Second)
	return b
}

func TestAlarmOvertakesABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := slowBench(t)
		l := b.ends[0]
		for i := range 50 {
			b.send(0, random(1400+i))
		}
		time.Sleep(100 * time.Millisecond)
		l.Enqueue(l.Clock(), udpPacket(0, 1, "alarm"))
		time.Sleep(100 * time.Millisecond)
		if got := b.received(1); len(got) != 3 || got[2] != "alarm" {
			t.Errorf("%d packets arrived before any acknowledgement", len(got))
		}
		for range 50 {
			b.wires[0][0].setPath(b.wires[0][0].Path())
			time.Sleep(10 * time.Millisecond)
		}
		if s := l.Snapshot(nil).Sent; s.Packets != 51 || s.Frames < 25 {
			t.Errorf("%d packets in %d frames", s.Packets, s.Frames)
		}
	})
}

func TestFanOutMergesOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := slowBench(t)
		var copies [][]byte
		for port := range uint16(200) {
			copies = append(copies, udpPacket(0, 20000+port, random(1400)))
		}
		b.ends[0].Enqueue(b.clock(0), copies...)
		time.Sleep(100 * time.Millisecond)
		if s := b.ends[0].Snapshot(nil).Sent; s.Packets != 200 || s.Frames != 1 {
			t.Errorf("%d packets in %d frames", s.Packets, s.Frames)
		}
	})
}

// However often the link flaps, the next message after an outage is a datagram again.
func TestDatagramsResumeAfterOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ends := newThinBench(t, func(int, *Lane) {})
		ends[0].lossy.Store(true)
		for i := range 10 {
			before := ends[0].sent.Load()
			b.send(0, "packet")
			time.Sleep(100 * time.Millisecond)
			if ends[0].sent.Load() == before {
				t.Fatalf("no datagram after %d outages", i)
			}
			ends[0].setPath(tunnel.Path{Silent: true})
			time.Sleep(5 * time.Second)
			ends[0].setPath(tunnel.Path{})
		}
	})
}

func TestLargeFrameOfATransferDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBenchWith(t, func(_ int, l *Lane) { l.Codec.Metered = true }, wirePair(0, 1<<20))
		defer b.stop()
		const largeFrame = 48 << 10
		noise := random(3 * largeFrame)
		// arrives reports whether so many bytes of noise arrive without any delay.
		arrives := func(size int) bool {
			time.Sleep(time.Second)
			var packets [][]byte
			for range size / 1024 {
				packets, noise = append(packets, udpPacket(0, 4000, noise[:1024])), noise[1024:]
			}
			before := len(b.received(1))
			b.ends[0].Enqueue(b.clock(0), packets...)
			synctest.Wait()
			return len(b.received(1)) == before+len(packets)
		}
		arrives(4 << 10)
		if below, at := arrives(largeFrame-1024), arrives(largeFrame); below || !at {
			t.Errorf("a frame left at once below the size: %v, and at it: %v", below, at)
		}
	})
}
