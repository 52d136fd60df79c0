package lane

import (
	"bytes"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/packet/packettest"
	"sheaf/engine/status"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

var (
	fastPath = tunnel.Path{RTT: 2 * time.Millisecond, MinRTT: 2 * time.Millisecond, Pace: 125e6}
	slowPath = tunnel.Path{RTT: 2 * time.Millisecond, MinRTT: 2 * time.Millisecond, Pace: 2.5e6}

	sender   = netip.MustParseAddrPort("10.1.0.2:40000")
	receiver = netip.MustParseAddrPort("10.2.0.10:22")
)

// A transferBench is a bench of bulk lanes that records the hosts' packets at both ends.
type transferBench struct {
	*bench
	mu            sync.Mutex
	sent, arrived [][]byte
	wholes        int                // wholes counts the super-segments that have arrived.
	reported      supersegment.Count // reported sums the calls of OnSend.
}

func newTransferBench(t *testing.T, change func(i int, l *Lane), wires ...[2]*wireEnd) *transferBench {
	b := new(transferBench)
	b.bench = newBenchWith(t, func(i int, l *Lane) {
		l.Class = tunnel.ClassBulk
		l.Hello.Limits.History = 1 << 20
		l.OnSend = func(_ time.Duration, _ []byte, c supersegment.Count) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.reported.Packets += c.Packets
			b.reported.Bytes += c.Bytes
		}
		l.Deliver = func(packets [][]byte) { b.arrive(0, packets) }
		l.DeliverWhole = func(p supersegment.Packet) { b.arrive(1, packettest.Segments(p)) }
		change(i, l)
	}, wires...)
	time.Sleep(time.Second)
	return b
}

func (b *transferBench) arrive(wholes int, packets [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wholes += wholes
	for _, p := range packets {
		b.arrived = append(b.arrived, bytes.Clone(p))
	}
}

func (b *transferBench) sendWhole(p supersegment.Packet) {
	b.sent = append(b.sent, packettest.Segments(p)...)
	b.ends[0].EnqueueWhole(b.clock(0), p)
}

func (b *transferBench) sendPacket(p []byte) {
	b.sent = append(b.sent, p)
	b.ends[0].Enqueue(b.clock(0), p)
}

// wantExact waits for the packets, and compares them and the counters with what was sent.
func (b *transferBench) wantExact(wholes int) {
	t := b.t
	t.Helper()
	time.Sleep(time.Second)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.EqualFunc(b.arrived, b.sent, bytes.Equal) || b.wholes != wholes {
		t.Fatalf("%d packets have arrived, with %d super-segments; want the same %d, with %d",
			len(b.arrived), b.wholes, len(b.sent), wholes)
	}

	sent := b.ends[0].Snapshot(nil).Sent
	received := b.ends[1].Snapshot(nil).Received
	var inParts uint64
	for _, n := range sent.In {
		inParts += n
	}
	want := supersegment.Count{Packets: len(b.sent), Bytes: len(slices.Concat(b.sent...))}
	for name, got := range map[string][2]uint64{
		"the sender":         {sent.Packets, sent.BytesIn},
		"the sender's parts": {sent.Packets, inParts},
		"OnSend":             {uint64(b.reported.Packets), uint64(b.reported.Bytes)},
		"the receiver":       {received.Packets, received.Bytes},
	} {
		if got != [2]uint64{uint64(want.Packets), uint64(want.Bytes)} {
			t.Errorf("%s: counted %d packets of %d bytes, want %+v", name, got[0], got[1], want)
		}
	}
}

func wiresOn(path tunnel.Path) [2]*wireEnd {
	w := wirePair(time.Millisecond, 1<<20)
	w[0].setPath(path)
	return w
}

// Only a fast bulk lane carries super-segments. On every lane, they come out as their segments,
// and a host's packet that looks like one comes out as it went in.
func TestSuperSegmentsCrossALane(t *testing.T) {
	for _, c := range []struct {
		name   string
		path   tunnel.Path
		change func(i int, l *Lane)
		wholes int
	}{
		{"fast", fastPath, func(int, *Lane) {}, 3},
		{"no compression", fastPath, func(_ int, l *Lane) { l.Codec.Compression = -1 }, 3},
		{"slow", slowPath, func(int, *Lane) {}, 0},
		{"unknown path", tunnel.Path{}, func(int, *Lane) {}, 0},
		{"messages lane", fastPath, func(_ int, l *Lane) { l.Class = tunnel.ClassMessages }, 0},
		{"no history", fastPath, func(_ int, l *Lane) { l.Hello.Limits.History = 0 }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTransferBench(t, c.change, wiresOn(c.path))
				defer b.stop()
				if got := b.ends[0].WantsWhole(packettest.Transfer(sender, receiver, 0, 60)); got != (c.wholes > 0) {
					t.Errorf("WantsWhole reports %v", got)
				}

				b.sendPacket(packettest.Lookalike(sender, receiver, 0))
				b.sendWhole(packettest.Transfer(sender, receiver, 2000, 2))
				b.sendWhole(packettest.Transfer(sender, receiver, 4000, 3))
				b.sendPacket(packettest.Segments(packettest.Transfer(sender, receiver, 7000, 2))[0])
				b.sendWhole(packettest.Transfer(sender, receiver, 8000, 65))
				b.sendPacket(packettest.Lookalike(sender, receiver, 73_000))
				b.wantExact(c.wholes)
			})
		})
	}
}

func TestOnlyAFastLaneJoinsSegments(t *testing.T) {
	for name, c := range map[string]struct {
		writer writer
		want   bool
	}{
		"fast":         {writer{epoch: &epoch{hasHistory: true}, path: fastPath}, true},
		"slow":         {writer{epoch: &epoch{hasHistory: true}, path: slowPath}, false},
		"unknown path": {writer{epoch: &epoch{hasHistory: true}}, false},
		"no history":   {writer{epoch: &epoch{}, path: fastPath}, false},
		"decryption":   {writer{epoch: &epoch{hasHistory: true, decrypts: true}, path: fastPath}, false},
	} {
		if got := c.writer.mayJoin(); got != c.want {
			t.Errorf("%s: mayJoin reports %v, want %v", name, got, c.want)
		}
	}
}

// The codec sends a super-segment verbatim if it cannot parse its TCP options.
func TestVerbatimSuperSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTransferBench(t, func(int, *Lane) {}, wiresOn(fastPath))
		defer b.stop()

		data := packettest.Transfer(sender, receiver, 0, 10).Bytes()
		data[32] = 6 << 4
		copy(data[40:], []byte{8, 0, 0, 0})
		whole, _ := supersegment.Plain(data, packettest.SegmentSize)
		b.sendWhole(whole)
		b.wantExact(1)
	})
}

// The super-segments that wait when an epoch ends are split if the next epoch has no history.
func TestQueuedSuperSegmentsOutliveTheirEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := wiresOn(fastPath)
		b := newTransferBench(t, func(int, *Lane) {}, first)
		defer b.stop()
		first[0].Reset(tunnel.ReasonClosed)
		time.Sleep(100 * time.Millisecond)

		whole := packettest.Transfer(sender, receiver, 0, 10)
		if b.ends[0].WantsWhole(whole) {
			t.Error("a lane without an epoch wants super-segments")
		}
		b.sendWhole(whole)
		b.ends[1].Hello.Limits.History = 0
		for i, w := range wiresOn(fastPath) {
			b.next[i] <- w
		}
		b.wantExact(0)
	})
}

func TestTextIsNotWantedWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTransferBench(t, func(int, *Lane) {}, wiresOn(fastPath))
		defer b.stop()
		whole := packettest.Transfer(sender, receiver, 0, 10)
		copy(whole.Payload(), bytes.Repeat([]byte("17,4.25,ok\n"), 1000))
		if b.ends[0].WantsWhole(whole) {
			t.Error("the lane wants text in one piece")
		}
	})
}

// A second copy of a file costs next to nothing, although it is cut at other places. The topics count the hosts' bytes.
func TestRepeatedTransferCrossesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTransferBench(t, func(int, *Lane) {}, wiresOn(fastPath))
		defer b.stop()
		file := packettest.Transfer(sender, receiver, 0, 60)
		b.sendWhole(file)
		b.wantExact(1)
		first := b.ends[0].Snapshot(nil).Sent.BytesFrames

		other := netip.AddrPortFrom(receiver.Addr().Next(), receiver.Port())
		for at := 333; at < 55_000; at += 11_000 {
			part := packettest.Transfer(sender, other, uint32(at), 11)
			copy(part.Payload(), file.Payload()[at:])
			b.sendWhole(part)
		}
		b.wantExact(6)

		sent := b.ends[0].Snapshot(nil)
		if second := sent.Sent.BytesFrames - first; second > first/50 {
			t.Errorf("the second copy takes %d bytes, and the first %d", second, first)
		}
		for name, events := range map[string][]status.Event{"sent": sent.Status.Events, "received": b.ends[1].Snapshot(nil).Status.ReceivedEvents} {
			if len(events) != 1 || events[0].BytesIn != sent.Sent.BytesIn {
				t.Errorf("the %s topics are %+v, want one with %d bytes", name, events, sent.Sent.BytesIn)
			}
		}
	})
}
