//go:build !slim

package netstack

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"

	"sheaf/netstack/internal/budget"
)

// A site with many addresses leaves room for another site, whichever limit it meets.
func TestOwnersShareSlots(t *testing.T) {
	const slots = 32
	for name, test := range map[string]struct {
		memory int64
		limits Limits
		try    func(*rig, *rawClient) bool
		want   [2]int
	}{
		"pending":     {0, Limits{Pending: slots}, (*rig).syn, [2]int{28, 4}},
		"connections": {0, Limits{Connections: slots}, (*rig).connect, [2]int{28, 4}},
		"memory":      {slots * budget.ConnectionCost, Limits{}, (*rig).connect, [2]int{26, 3}}, // The rig's pipes also hold buffers.
	} {
		synctest.Test(t, func(t *testing.T) {
			owner := func(a netip.Addr) string { return netip.PrefixFrom(a, 24).Masked().String() }
			r := newRig(t, test.memory, TerminateConfig{Limits: test.limits, Owner: owner}, func(c net.Conn) { io.Copy(io.Discard, c) })
			var admitted [2]int
			for site := range admitted {
				for host := range byte(slots) {
					if test.try(r, r.client(netip.AddrFrom4([4]byte{10, 1, byte(10 + site), 1 + host}), 0)) {
						admitted[site]++
					}
				}
			}
			if admitted != test.want {
				t.Errorf("%s: the sites got %v of %d slots", name, admitted, slots)
			}
			r.Close()
			_, _, pendingOwners := r.terminator.listener.Pending()
			if n := r.terminator.connectionShares.Owners() + pendingOwners; n != 0 {
				t.Errorf("%s: %d shares were not released", name, n)
			}
		})
	}
}
