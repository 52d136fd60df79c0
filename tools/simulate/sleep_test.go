//go:build linux

package simulate

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine/config"
)

// A terminal's link is away for a long time, while both gateways run. It returns with a new address.
func TestSleepingLink(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, c := range []struct {
		profile   config.Profile
		away      time.Duration
		hubMemory int64
		perHour   float64 // perHour limits the bytes that are sent into the dead link.
		epochs    uint64
	}{
		{"metered", 62 * minute, 0, 9000, 1},
		{"metered", 25 * time.Hour, 0, 1600, 1},
		{"default", 25 * time.Hour, 0, 12500, 1},
		{"metered", 50 * minute, 1 << 20, 11000, 1},
		{"metered", 2 * time.Hour, 1 << 20, 8000, 2},
	} {
		t.Run(fmt.Sprint(c.profile, "-", c.away, "-", c.hubMemory), func(t *testing.T) {
			p := scripted(0, newLink(100*ms, 1e6))
			p.profile, p.useDNS, p.nat.timeout = c.profile, true, minute
			p.script = func(w *world) {
				time.Sleep(connected)
				read(w, &w.sites[1].process).gateway.SetMemoryLimit(c.hubMemory)
				w.crossing(0)
				time.Sleep(minute)
				w.strike("blackout", 0, c.away)
				w.strike("address-change", 0, 0)
				atMost(t, "bytes an hour", w.bytesDuring(c.away)/c.away.Hours(), c.perHour)

				before := read(w, &w.offered)
				atMost(t, "seconds to deliver", w.crossing(0).Seconds(), 2)
				time.Sleep(10 * sec)
				if c.epochs == 1 {
					atMost(t, "bytes to wake up", float64(read(w, &w.offered)-before), 2500)
				}
			}
			if got := s.check(t, p).epochs; got != c.epochs {
				t.Errorf("%d epochs, want %d", got, c.epochs)
			}
		})
	}
}
