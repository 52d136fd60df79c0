//go:build bubble

package stack

import (
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/budget"
)

const roundTrip = 2 * oneWay

// A full queue drops many segments in a row.
func TestBurstOfLossesIsRepairedInFewRoundTrips(t *testing.T) {
	const segments, maxPayload = 44, senderMTU - 80
	for name, lost := range map[string]struct{ first, last int64 }{"head": {1, 20}, "middle": {10, 30}} {
		bubble.Test(t, func(t *testing.T) {
			var count atomic.Int64
			count.Store(math.MinInt64)
			r := newTransferRig(t, transferSetup{hold: func(header.TCP) (time.Duration, bool) {
				n := count.Add(1)
				return 0, lost.first <= n && n <= lost.last
			}})
			r.transfer(1<<20, budget.ChunkSize) // This opens the congestion window.
			time.Sleep(roundTrip)

			count.Store(0)
			if took := r.transfer(segments*maxPayload, segments*maxPayload); took > 7*roundTrip {
				t.Errorf("with losses at the %s, the transfer has taken %v, want at most %v", name, took, 7*roundTrip)
			}
		})
	}
}

// On a LAN, one timeout takes ten times as long as the rest of the transfer.
func TestRandomLossesCauseFewTimeouts(t *testing.T) {
	// A stack without segmentation offload has about 40 timeouts in these transfers.
	const transfers, lossPercent, maxTimeouts = 100, 15, 70

	var timeouts uint64
	for seed := range uint64(transfers) {
		bubble.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			loseSome := func(segment header.TCP) (time.Duration, bool) {
				return 0, len(segment.Payload()) > 0 && random.IntN(100) < lossPercent
			}
			r := newTransferRig(t, transferSetup{delay: 500 * time.Microsecond, hold: loseSome})
			r.transfer(150_000, budget.ChunkSize)
			timeouts += r.senders.stack.Stats().TCP.Timeouts.Value()
		})
	}

	t.Logf("the transfers have had %d timeouts", timeouts)
	if timeouts > maxTimeouts {
		t.Errorf("%d transfers have had %d timeouts, want at most %d", transfers, timeouts, maxTimeouts)
	}
}

// A gateway's codec can hold the segments up for longer than the sender waits.
func TestOnlyAProbeThatRepairsALossShrinksTheWindow(t *testing.T) {
	const segments, maxPayload = 20, senderMTU - 80
	for _, isLost := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			var count atomic.Int64
			count.Store(math.MinInt64)
			r := newTransferRig(t, transferSetup{hold: func(header.TCP) (time.Duration, bool) {
				n := count.Add(1)
				if n == 1 && !isLost {
					return 2 * roundTrip, false
				}
				return 0, isLost && n == segments
			}})
			r.transfer(1<<20, budget.ChunkSize)
			time.Sleep(roundTrip)
			before := r.senderInfo().SndSsthresh

			count.Store(0)
			r.transfer(segments*maxPayload, segments*maxPayload)
			if probes := count.Load() - segments; probes != 1 {
				t.Fatalf("with a loss %v, the sender has sent %d probes, want 1", isLost, probes)
			}
			r.transfer(100_000, budget.ChunkSize)
			time.Sleep(2 * roundTrip)

			if after := r.senderInfo().SndSsthresh; (after < before) != isLost {
				t.Errorf("with a loss %v, the threshold has gone from %d to %d segments", isLost, before, after)
			}
		})
	}
}
