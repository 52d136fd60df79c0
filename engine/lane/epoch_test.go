package lane

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/wire"
	"sheaf/internal/base/supersegment"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// What is wrong in an epoch is told to the peer as what it is.
func TestPeerThatSpeaksNonsense(t *testing.T) {
	for name, test := range map[string]struct {
		says []byte
		told tunnel.Reason
	}{
		"no frame": {malformedFrame, tunnel.ReasonMalformed},
		"digest":   {wrongDigest(t), tunnel.ReasonCorrupt},
		"limit":    {pastLimits(t), tunnel.ReasonLimit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := wirePair(0, 1<<16)
				if _, err := w[1].Write(append(wire.AppendHello(nil, frugal()), test.says...)); err != nil {
					t.Fatal(err)
				}
				b := newBench(t)
				defer b.stop()
				err := b.ends[0].runEpoch(t.Context(), w[0])
				if reason, _ := errors.AsType[tunnel.Reason](err); !errors.Is(err, ErrPeer) || reason != test.told {
					t.Errorf("error %v", err)
				}
			})
		})
	}
}

// What has no packet's length is left out and counted; the epoch goes on.
func TestImpossibleLengths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, wirePair(0, 1<<16))
		defer b.stop()
		b.send(0, "before")
		b.ends[0].Queue.Put(time.Since(b.begin), nil, make([]byte, wire.MaxPacket+1))
		b.send(0, "after")
		time.Sleep(time.Second)
		if got := fmt.Sprint(b.received(1)); got != "[before after]" {
			t.Errorf("arrived: %s", got)
		}
		if sent := b.ends[0].Snapshot(nil).Sent; sent.Refused != 2 || sent.Packets != 2 {
			t.Errorf("%d packets sent, %d refused", sent.Packets, sent.Refused)
		}
		if got := b.ends[0].health.Epochs(); got != 1 {
			t.Errorf("%d epochs", got)
		}
	})
}

// A fault of the codec ends the epoch, not the process.
func TestOwnFaultEndsTheEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, wirePair(0, 1<<16), wirePair(0, 1<<16))
		defer b.stop()
		time.Sleep(time.Second)
		b.ends[0].mu.Lock()
		e := b.ends[0].current
		b.ends[0].mu.Unlock()
		e.mu.Lock()
		e.codec.Merger = aggregate.Merger{} // as broken as can be
		e.mu.Unlock()
		b.send(0, "queued")
		time.Sleep(5 * time.Second)
		why := b.ends[0].health.LastError()
		if !errors.Is(why, ErrOwn) {
			t.Errorf("the epoch ended for %v", why)
		}
		b.send(0, "after")
		time.Sleep(time.Second)
		if got := fmt.Sprint(b.received(1)); got != "[queued after]" {
			t.Errorf("arrived: %s", got)
		}
	})
}

// What an epoch has counted, the messages of each event too, outlives it.
func TestTotalsKeepMessages(t *testing.T) {
	lane, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
	if err != nil {
		t.Fatal(err)
	}
	b := newBench(t)
	b.stop()
	l := b.ends[0]
	for range 2 {
		stats := lane.Merger.Stats()
		stats.Packets, stats.Messages = 3, map[aggregate.EventKey]*aggregate.EventStats{{Event: "plant/4"}: {Messages: 5}}
		e := &epoch{lane: l, codec: lane, core: lanecore.New(lanecore.Config{Codec: lane}), tally: l.counters.newFrameCounter(0)}
		e.tally.Received(0, lanecore.Frame{Packets: 7}, supersegment.Count{Packets: 7})
		l.retire(e, nil)
	}
	all := l.Snapshot(nil)
	sent, got := all.Sent, all.Received
	if e := sent.Messages[aggregate.EventKey{Event: "plant/4"}]; sent.Packets != 6 || got.Packets != 14 || e == nil || e.Messages != 10 {
		t.Errorf("sent %+v, received %+v", sent, got)
	}
}

// malformedFrame says that it is longer than any frame.
var malformedFrame = []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}

// wrongDigest is the first frame of a lane, with the digest of other packets.
func wrongDigest(t *testing.T) []byte {
	t.Helper()
	frame := firstFrame(t, 1)
	frame[1]++ // the first byte of the digest
	return frame
}

// firstFrame is the first frame of a lane with so many packets of no protocol.
func firstFrame(t *testing.T, packets int) []byte {
	t.Helper()
	codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
	if err != nil {
		t.Fatal(err)
	}
	for range packets {
		if err := codec.Merger.Add(0, []byte{1, 2, 3}); err != nil {
			t.Fatal(err)
		}
	}
	return codec.Merger.Flush(nil, 0, aggregate.FlushEnd)
}

// frugal is what a program says that takes 8 packets a frame.
func frugal() wire.Hello {
	h := NewHello([8]byte{}, false)
	h.Limits.Packets = 8
	return h
}

// pastLimits is a frame of more packets than who is frugal takes.
func pastLimits(t *testing.T) []byte { return firstFrame(t, 9) }
