//go:build bubble

package stack

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"

	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/budget"
)

func TestTransferArrivesInValidPackets(t *testing.T) {
	for _, c := range []struct {
		name       string
		setup      transferSetup
		staysWhole bool
	}{
		{"split", transferSetup{}, false},
		{"whole", transferSetup{keepsWhole: true}, true},
		{"split IPv6", transferSetup{isIPv6: true, receiverMTU: 1280}, false},
		{"whole IPv6", transferSetup{isIPv6: true, receiverMTU: 1280, keepsWhole: true}, true},
		{"segments too small to stay whole", transferSetup{receiverMTU: 300, keepsWhole: true}, false},
	} {
		for _, writeSize := range []int{1000, budget.ChunkSize, 200_000} {
			t.Run(fmt.Sprint(c.name, "/", writeSize), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					r := newTransferRig(t, c.setup)
					r.transfer(1<<20, writeSize)
					if n := r.superSegments.Load(); (n > 0) != c.staysWhole {
						t.Errorf("%d super-segments have stayed whole, want some: %v", n, c.staysWhole)
					}
				})
			})
		}
	}
}

// The window that the receiver has offered is then larger than its buffer, and so is a super-segment.
func TestTransferContinuesWhenMemoryBecomesTight(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newTransferRig(t, transferSetup{keepsWhole: true})
		r.transfer(1<<20, budget.ChunkSize)

		r.receivers.memory.SetLimit(budget.ConnectionCost)
		r.transfer(200_000, budget.ChunkSize)
	})
}

func TestRestoredConnectionKeepsItsSegmentSize(t *testing.T) {
	const maxPayload = 600
	for options := range 4 {
		bubble.Test(t, func(t *testing.T) {
			saved := &carryover.TCP{
				Local: netip.MustParseAddrPort("10.2.0.1:22"), Remote: netip.MustParseAddrPort("10.1.0.1:40000"),
				SendWindow: 1 << 15, MaxPayload: maxPayload, HasSACK: options&1 != 0, HasTimestamps: options&2 != 0,
			}
			s := newTransferStack(t, senderMTU)
			s.Freeze()
			c, err := s.Restore(saved)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			synctest.Wait()
			s.Thaw()

			if err := c.Send(make([]byte, 3*maxPayload)); err != nil {
				t.Fatal(err)
			}
			bufs, sizes := [][]byte{make([]byte, senderMTU)}, []int{0}
			for i := range 3 {
				if !s.Stats().HasQueued {
					t.Fatalf("no packet is queued after %d of 3", i)
				}
				s.Read(bufs, sizes)
				if got := len(checkedSegment(t, bufs[0][:sizes[0]]).Payload()); got != maxPayload {
					t.Errorf("with SACK %v and timestamps %v, a segment has %d bytes, want %d",
						saved.HasSACK, saved.HasTimestamps, got, maxPayload)
				}
			}
			if s.Stats().HasQueued {
				t.Error("a packet is queued after all three have been read")
			}
		})
	}
}
