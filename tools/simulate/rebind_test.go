//go:build linux

package simulate

import (
	"testing"
	"time"
)

// The carrier's NAT forgets the mapping after a lost keepalive, and gives the next one a new port.
func TestLostKeepalive(t *testing.T) {
	// In this time, an idle pair sends seven keepalives, and neither a ping nor a test of its binding.
	const span, calm = 3 * minute, 7 * 29
	idle(t, "metered", nat{timeout: 30 * sec, beyondLink: true}, func(w *world) {
		time.Sleep(10 * minute)
		w.crossing(0)
		time.Sleep(20 * sec)
		port := read(w, &w.sites[1].uplink.quicPort)
		w.strike("blackout", 0, 10*sec)
		atMost(t, "bytes for a lost keepalive", w.bytesDuring(span)-calm, 600)
		atMost(t, "seconds to reach the site", w.crossing(1).Seconds(), oneWay.Seconds())
		if read(w, &w.sites[1].uplink.quicPort) == port {
			t.Error("the port is unchanged")
		}
	})
}
