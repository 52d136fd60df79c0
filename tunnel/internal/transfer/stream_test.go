package transfer

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/netem"
	"sheaf/tunnel/internal/datagram"
)

var broadband = netem.Link{Delay: 50 * ms, Rate: 4e6, Queue: 1e6}

// transfer sends size bytes from a to b, and returns how long that took.
func transfer(t *testing.T, a, b *end, size int) time.Duration {
	data, start := noise(size), time.Now()
	wait := b.expect(t, data)
	if err := a.writeFrames(data); err != nil {
		t.Fatal(err)
	}
	wait()
	return time.Since(start)
}

func TestTransferFillsTheLinkButNotItsBuffer(t *testing.T) {
	for _, c := range []struct {
		name        string
		link        netem.Link
		uplink      int
		utilisation float64
		resent      float64
	}{
		{"deep buffer", broadband, 0, 0.9, 0},
		{"thin uplink", netem.Link{Delay: 150 * ms, Rate: 4e6, Queue: 1e6}, 24e3, 0.8, 0},
		{"satellite", netem.Link{Delay: 300 * ms, Rate: 2e6, Queue: 150e3, Loss: 0.01}, 0, 0.6, 0.02},
		{"lossy satellite", netem.Link{Delay: 300 * ms, Rate: 2e6, Queue: 150e3, Loss: 0.03}, 0, 0.4, 0.05},
		{"short buffer", netem.Link{Delay: 50 * ms, Rate: 4e6, Queue: 6000}, 0, 0.7, 0.06},
		{"policer", netem.Link{Delay: 50 * ms, Rate: 20e6, Queue: 10000}, 0, 0.5, 0.08},
		{"jitter", netem.Link{Delay: 30 * ms, Jitter: 30 * ms, Rate: 4e6, Queue: 1e6}, 0, 0.7, 0.01},
		{"LAN", netem.Link{Delay: ms / 10, Rate: 50e6, Queue: 1e6}, 0, 0.9, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const size = 6e6
				a, b := newPair(t, c.link, c.link.Narrowed(c.uplink), 1)
				utilisation := float64(c.link.TransmissionTime(size)) / float64(transfer(t, a, b, size))
				a.mu.Lock()
				defer a.mu.Unlock()
				resent, waits := float64(a.sent[Repeated])/size, slices.Sorted(slices.Values(a.waits))
				median := waits[len(waits)/2]
				t.Logf("utilisation %.2f, resent %.3f, streamed %d, queue: median %v, p90 %v, longest %v", utilisation, resent, a.streamed,
					median.Round(ms), waits[len(waits)*9/10].Round(ms), waits[len(waits)-1].Round(ms))
				if utilisation < c.utilisation || resent > c.resent || median > 50*ms+c.link.Jitter {
					t.Errorf("want a utilisation of %g, at most %g resent, and a median queue of at most 50 ms beyond the jitter", c.utilisation, c.resent)
				}
			})
		})
	}
}

// Writes of any size, some of which time out, arrive whole in both directions whatever happens to
// the datagrams.
func TestStreamIsReliable(t *testing.T) {
	for seed := range uint64(24) {
		synctest.Test(t, func(t *testing.T) {
			a, b := newPair(t, broadband, broadband, seed)
			data := noise(400e3)
			for i, e := range []*end{a, b} {
				faults, random := rand.New(rand.NewPCG(seed, uint64(i))), rand.New(rand.NewPCG(seed, uint64(2+i)))
				loss := []float64{0, 0.02, 0.3, 1}[faults.IntN(4)]
				e.locked(func() {
					e.fault = func(packet []byte) []time.Duration {
						switch luck := faults.Float64(); {
						case luck < loss/2:
							return nil
						case luck < loss:
							packet[faults.IntN(len(packet))] ^= 1 << faults.IntN(8)
						case luck < 2*loss:
							return []time.Duration{time.Duration(faults.IntN(300)) * ms, time.Duration(faults.IntN(300)) * ms}
						}
						return []time.Duration{0}
					}
				})
				defer e.peer.expect(t, data)()
				go func() {
					for rest := data; len(rest) > 0; {
						_ = e.SetWriteDeadline(time.Now().Add(time.Duration(1+random.IntN(100)) * ms))
						n, err := e.Write(rest[:min(len(rest), 1+random.IntN(1<<random.IntN(17)))])
						rest = rest[n:]
						if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
							t.Errorf("seed %d: %v", seed, err)
							return
						}
					}
				}()
			}
		})
	}
}

func dropAll([]byte) []time.Duration { return nil }

func TestStreamTakesOverFromBlockedDatagrams(t *testing.T) {
	for name, blocked := range map[string]int{"chunks": 0, "receipts": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := newPair(t, broadband, broadband, 1)
				e := []*end{a, b}[blocked]
				e.locked(func() { e.fault = dropAll })
				took := transfer(t, a, b, 1e6)
				a.locked(func() {
					if wasted := a.sent[Data] + a.sent[Repeated]; wasted > 500e3 || took > 3*time.Second {
						t.Errorf("%d bytes were sent in vain, and the transfer took %v", wasted, took)
					}
					a.streamed = 0
				})
				e.locked(func() { e.fault = nil })
				time.Sleep(minPause)
				transfer(t, a, b, 1e6)
				a.locked(func() {
					if a.streamed > 500e3 {
						t.Errorf("%d bytes used the stream after the pause", a.streamed)
					}
				})
			})
		})
	}
}

// nearby is a link whose timeout is much shorter than the longest interval between receipts.
var nearby = netem.Link{Delay: ms / 2, Rate: 100e6, Queue: 1 << 20}

// A reader spaces its receipts by its own estimate of the round trip, which one stall can raise far above the writer's.
func TestLateReceiptsAreNoBlockage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, nearby, nearby, 1)
		b.locked(func() {
			b.fault = func([]byte) []time.Duration { return []time.Duration{100 * ms} }
		})
		transfer(t, a, b, 1e6)
		a.writer.mu.Lock()
		defer a.writer.mu.Unlock()
		if paused := a.out.paused; !paused.IsZero() {
			t.Errorf("the stream has taken over until %v", paused)
		}
	})
}

// A stall can leave the reader's round trip far above the writer's (SPEC.md section 18.2).
func TestProbeIsAnsweredAtOnceAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, nearby, nearby, 1)
		b.locked(func() { b.link.Delay = 5 * time.Second })
		b.carry(0, func() {})
		time.Sleep(6 * time.Second)
		var receipts []time.Time
		b.locked(func() {
			b.link = nearby
			b.fault = func([]byte) []time.Duration {
				receipts = append(receipts, time.Now())
				return []time.Duration{0}
			}
		})
		path, _ := a.Estimates()
		transfer(t, a, b, 1e6)
		b.locked(func() {
			if len(receipts) < 2 || receipts[1].Sub(receipts[0]) > 2*path.Timeout() {
				t.Errorf("the first receipts left at %v, and the writer's timeout is %v", receipts[:min(len(receipts), 2)], path.Timeout())
			}
		})
	})
}

// A delay that exceeds the timeout costs a probe, and not the whole window.
func TestDelaySpikeRepeatsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, broadband, broadband, 1)
		for at, delay := range map[time.Duration]time.Duration{time.Second: 2 * time.Second, 1500 * ms: broadband.Delay} {
			time.AfterFunc(at, func() { a.locked(func() { a.link.Delay = delay }) })
		}
		transfer(t, a, b, 1e6)
		a.locked(func() {
			if again := a.sent[Data] + a.sent[Repeated] + a.streamed - 1_000_000*(maxChunk+overhead+testHeaders)/maxChunk; again > 15e3 {
				t.Errorf("%d extra bytes were sent", again)
			}
		})
	})
}

func TestUnreadBytesAreBoundedAndResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, broadband, broadband, 1)
		data := noise(2 * minCredit)
		go func() { _ = a.writeFrames(data) }()
		time.Sleep(3 * time.Second)
		b.reader.mu.Lock()
		if held := b.in.held; len(held) != 1 || held[0].to != minCredit {
			t.Errorf("the reader holds %v, want everything up to its credit", held)
		}
		b.reader.mu.Unlock()
		b.expect(t, data)()
		time.Sleep(time.Second)
		a.writer.mu.Lock()
		defer a.writer.mu.Unlock()
		b.reader.mu.Lock()
		defer b.reader.mu.Unlock()
		if pages := len(a.out.data.pages) + len(b.in.data.pages); pages > 0 {
			t.Errorf("the idle ends hold %d pages", pages)
		}
	})
}

func TestCloseDeliversWhatWasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, broadband, broadband, 1)
		a.locked(func() { a.fault = dropAll })
		data := noise(300e3)
		_ = a.SetWriteDeadline(time.Now().Add(10 * ms))
		n, _ := a.Write(data)
		a.close()
		if _, err := a.Write(data); err == nil {
			t.Error("a write after Close succeeded")
		}
		if got, err := io.ReadAll(b); err != nil || n != len(data) || !bytes.Equal(got, data) {
			t.Errorf("read %d of %d bytes: %v", len(got), n, err)
		}
	})
}

// The other lane shares the window, so the bytes of a lane that has ended must leave it.
func TestAbortClearsTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newPair(t, broadband, broadband, 1)
		time.AfterFunc(10*ms, a.Abort)
		if _, err := a.Write(noise(300e3)); err == nil {
			t.Error("Abort did not end the write")
		}
		if p, _ := a.Estimates(); p.InFlight != 0 {
			t.Errorf("%d bytes remain in flight", p.InFlight)
		}
	})
}

func TestReadDeadlineSurvivesChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, broadband, broadband, 1)
		deadline := time.Now().Add(time.Second)
		_ = b.SetReadDeadline(deadline)
		go func() { _, _ = a.Write(noise(20e3)) }()
		if got, err := io.ReadAll(b); len(got) != 20e3 || !errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Equal(deadline) {
			t.Errorf("read %d bytes, then %v, %v before the deadline", len(got), err, time.Until(deadline))
		}
	})
}

func TestDatagramsCountOnceAndOnlyAtThePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, broadband, broadband, 1)
		var chunk, receipt []byte
		a.locked(func() { a.fault = func(p []byte) []time.Duration { chunk = p; return []time.Duration{0} } })
		b.locked(func() { b.fault = func(p []byte) []time.Duration { receipt = p; return []time.Duration{0} } })
		transfer(t, a, b, 50e3)
		synctest.Sleep(time.Second)
		got := []Kind{b.Receive(chunk), a.Receive(chunk), a.Receive(receipt), b.Receive(receipt), b.Receive(chunk[:overhead])}
		if want := []Kind{Repeated, Invalid, Invalid, Invalid, Invalid}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// A busy host or a radio link holds packets back now and then. That must not end the ramp-up.
func TestStallsAreNotAQueue(t *testing.T) {
	var total time.Duration
	const runs = 4
	for seed := range uint64(runs) {
		synctest.Test(t, func(t *testing.T) {
			link := netem.Link{Delay: 150 * ms, Rate: 4e6, Queue: 250e3}
			a, b := newPair(t, link, link, seed)
			random := rand.New(rand.NewPCG(seed, 0))
			for at := time.Duration(0); at < 30*time.Second; at += time.Duration(20+random.IntN(300)) * ms {
				stall := time.Duration(random.IntN(60)) * ms
				time.AfterFunc(at, func() { a.locked(func() { a.link.Delay = link.Delay + stall }) })
				time.AfterFunc(at+10*ms, func() { a.locked(func() { a.link.Delay = link.Delay }) })
			}
			total += transfer(t, a, b, 3e6)
		})
	}
	t.Logf("mean time %v", total/runs)
	if total/runs > 8300*ms {
		t.Error("want at most 8.3 s; the link alone takes 6.3 s")
	}
}

// A forged receipt can name any of 128 keys. Deriving one is slow, and evicts a key that is in use.
func TestForgedNumbersDeriveNoFurtherKeys(t *testing.T) {
	var derived int
	s := New(Config{Session: datagram.Session{Export: func(_ string, _ []byte, n int) ([]byte, error) {
		derived++
		return make([]byte, n), nil
	}}})
	s.lastReceipt = 5<<receiptPhaseBits - 1
	s.offset.Store(1 << chunkPhaseBits)
	for number := int64(0); number < 1<<24; number += 1 << 12 {
		for _, typ := range []byte{firstType, firstType | receiptBit} {
			s.Receive(append(appendHeader(nil, typ, number), make([]byte, overhead)...))
		}
	}
	if derived > 4 {
		t.Errorf("%d keys were derived, want two each for chunks and receipts", derived)
	}
}

func TestReceiptsMaySkipOneKeyPhase(t *testing.T) {
	for skip, want := range map[int64]Kind{maxReceiptStep: Receipt, maxReceiptStep + 1: Invalid} {
		synctest.Test(t, func(t *testing.T) {
			a, b := newPair(t, broadband, broadband, 1)
			var got Kind
			b.reader.cfg.Send = func(packet []byte, _ Kind) { got = a.Receive(packet) }
			b.receipts = skip - 1
			b.answer()
			if got != want {
				t.Errorf("receipt %d is of kind %v, want %v", skip, got, want)
			}
		})
	}
}
