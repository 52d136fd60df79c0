//go:build bubble

package stack

import (
	"math"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/budget"
)

const roundTrip = 2 * oneWay

// A full queue drops many segments in a row.
func TestBurstOfLossesIsRepairedInFewRoundTrips(t *testing.T) {
	const segments, maxPayload = 44, senderMTU - 80
	for name, lost := range map[string]struct {
		first, last int64
		roundTrips  time.Duration
	}{"head": {1, 20, 7}, "middle": {10, 30, 7}, "tail": {24, segments, 16}} {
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
			limit := lost.roundTrips * roundTrip
			if took := r.transfer(segments*maxPayload, segments*maxPayload); took > limit {
				t.Errorf("with losses at the %s, the transfer has taken %v, want at most %v", name, took, limit)
			}

			time.Sleep(time.Minute)
			ep := r.sender.(*conn).account.ep
			ep.LockUser()
			defer ep.UnlockUser()
			if got := *endpointSender.recovery.of(ep); got != tcpip.TCPRACKLossDetection {
				t.Errorf("after losses at the %s, the recovery is %d, want RACK", name, got)
			}
		})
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

// With RACK turned on, gVisor would make no fast recovery for such a connection.
func TestConnectionWithoutSACKNeverUsesRACK(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newTransferStack(t, senderMTU)
		s.Freeze()
		c, err := s.Restore(&carryover.TCP{
			Local: netip.MustParseAddrPort("10.2.0.1:22"), Remote: netip.MustParseAddrPort("10.1.0.1:40000"), MaxPayload: 1000,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		ep := c.(*conn).account.ep
		endpointSender.chooseRecovery(ep)
		if got := *endpointSender.recovery.of(ep); got != 0 {
			t.Errorf("the recovery is %d, want 0", got)
		}
	})
}
