package lane

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/lane/thin"
	"sheaf/tunnel"
)

// A thinEnd is a simulated stream with datagrams beside it.
type thinEnd struct {
	*wireEnd
	to, from     chan tunnel.Datagram
	lossy        atomic.Bool // all are lost
	sent, writes atomic.Int64
}

func (e *thinEnd) Send(d tunnel.Datagram) error {
	e.sent.Add(1)
	if !e.lossy.Load() {
		time.AfterFunc(e.out.delay, func() { e.to <- d })
	}
	return nil
}

func (e *thinEnd) Received() <-chan tunnel.Datagram { return e.from }

func (e *thinEnd) Expect(uint64) {}

func (e *thinEnd) Write(p []byte) (int, error) {
	e.writes.Add(1)
	return e.wireEnd.Write(p)
}

// newThinBench has one epoch, over 10 ms each way, whose Hellos are through.
func newThinBench(t *testing.T, change func(i int, l *Lane)) (*bench, [2]*thinEnd) {
	w := wirePair(10*time.Millisecond, 1<<20)
	x, y := make(chan tunnel.Datagram, thin.Window), make(chan tunnel.Datagram, thin.Window)
	ends := [2]*thinEnd{{wireEnd: w[0], to: x, from: y}, {wireEnd: w[1], to: y, from: x}}
	b := newBenchWith(t, func(i int, l *Lane) {
		open := l.Open
		l.Open = func(ctx context.Context) (Stream, error) {
			_, err := open(ctx)
			return ends[i], err
		}
		change(i, l)
	}, w)
	t.Cleanup(b.stop)
	time.Sleep(time.Second)
	ends[0].writes.Store(0)
	ends[1].writes.Store(0)
	return b, ends
}

// ended returns why the epoch has, or nil.
func (e *thinEnd) ended() error {
	select {
	case <-e.reset:
		return *e.why
	default:
		return nil
	}
}

func TestThinAndTunnelAgree(t *testing.T) {
	if thin.MaxPayload != tunnel.MaxDatagram || thin.Window != tunnel.DatagramWindow {
		t.Error("on neither the size nor the window of datagrams may they differ")
	}
}

// A question and its answer: what each end sends of datagrams, and of writes to the stream. Only an answer
// on the stream is reported.
func TestWhichWayFramesGo(t *testing.T) {
	for name, test := range map[string]struct {
		second func(*Lane)
		lossy  bool
		want   [4]int64
	}{
		"sparse":                 {func(*Lane) {}, false, [4]int64{1, 0, 1, 0}},
		"padded":                 {func(l *Lane) { l.Codec.Pad = 64 }, false, [4]int64{1, 0, 1, 0}},
		"a peer that sends none": {func(l *Lane) { l.StreamOnly = true }, false, [4]int64{2, 0, 0, 2}},
		"a path that takes none": {func(*Lane) {}, true, [4]int64{1, 2, 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, ends := newThinBench(t, func(i int, l *Lane) {
					if i == 1 {
						test.second(l)
					}
				})
				for i, text := range []string{"question", "answer"} {
					ends[i].lossy.Store(test.lossy)
					b.send(i, text)
					time.Sleep(100 * time.Millisecond)
				}
				time.Sleep(time.Hour)
				if got := slices.Concat(b.received(1), b.received(0)); !slices.Equal(got, []string{"question", "answer"}) || ends[0].ended() != nil {
					t.Errorf("%q came; the epoch's end: %v", got, ends[0].ended())
				}
				if got := [4]int64{ends[0].sent.Load(), ends[0].writes.Load(), ends[1].sent.Load(), ends[1].writes.Load()}; got != test.want {
					t.Errorf("sent %d, want %d", got, test.want)
				}
			})
		})
	}
}

func TestStallWithDatagrams(t *testing.T) {
	for _, stall := range []time.Duration{200 * time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			b, ends := newThinBench(t, func(_ int, l *Lane) { l.Stall = stall })
			b.send(0, "answered in time")
			time.Sleep(time.Minute)
			ends[0].lossy.Store(true)
			ends[0].out.setCut(true)
			b.send(0, "in vain")
			time.Sleep(stall - time.Millisecond)
			early := ends[0].ended()
			time.Sleep(20 * time.Millisecond)
			if err := ends[0].ended(); early != nil || !errors.Is(err, ErrStall) {
				t.Errorf("before %v: %v; after it: %v", stall, early, err)
			}
		})
	}
}

func TestNonsenseInADatagram(t *testing.T) {
	for _, payload := range []string{"", "a frame in form only"} {
		synctest.Test(t, func(t *testing.T) {
			b, ends := newThinBench(t, func(int, *Lane) {})
			ends[0].Send(tunnel.Datagram{Number: 1, Payload: []byte(payload)})
			time.Sleep(time.Second)
			if err := ends[0].ended(); !errors.Is(err, ErrPeer) || len(b.received(1)) > 0 {
				t.Errorf("%q: %v; came: %q", payload, err, b.received(1))
			}
		})
	}
}

func TestBulkLaneHasDatagrams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ends := newThinBench(t, func(_ int, l *Lane) { l.Class = tunnel.ClassBulk })
		b.send(0, "poll")
		time.Sleep(time.Minute)
		if got, sent := b.received(1), ends[0].sent.Load(); !slices.Equal(got, []string{"poll"}) || sent != 1 {
			t.Errorf("%q came in %d datagrams, want 1", got, sent)
		}
	})
}
