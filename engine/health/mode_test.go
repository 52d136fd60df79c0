package health

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/split"
	"sheaf/engine/split/conntrack"
	"sheaf/engine/status"
)

func TestCauseOfPacketModeNeedsEvidence(t *testing.T) {
	idle := &status.Split{Active: true}
	from := func(port uint16) conntrack.Missed {
		return conntrack.Missed{Count: 1, Client: netip.AddrPortFrom(device.Addr(), port), Server: broker}
	}
	const relayPort, unknown = 12000, "no 1 connection used .* unavailable when it began"
	wantVerdicts(t, "memory has sufficed", Mode{Split: idle, Here: from(40000)}.Judge(), unknown)
	wantVerdicts(t, "the client was redirected", Mode{Split: idle, Here: from(relayPort), Health: split.Health{IsTurningAway: true}}.Judge(), unknown)
	wantVerdicts(t, "from before", Mode{Split: &status.Split{Active: true, PacketMode: 1}}.Judge(), `no .* \| sudo sheaf set --reconnect$`)
}

func TestOldShortageOfMemoryIsNotBlamed(t *testing.T) {
	const overflow = time.Hour
	s := &status.Split{Active: true, Connections: 1, Overflowed: 1}
	for _, c := range []struct {
		began, now time.Duration
		want       bool
	}{
		{0, overflow + status.Recent - 1, true},
		{0, overflow + status.Recent, false},
		{overflow, 2 * overflow, true},
		{overflow + status.Recent, 2 * overflow, false},
	} {
		missed := conntrack.Missed{Count: 1, Client: device, Server: broker, Began: c.began}
		for _, e := range []Mode{{Now: c.now, Split: s, Here: missed}, {Now: c.now, Split: s, There: missed}} {
			e.Health.LastOverflow = overflow
			if text := e.Judge()[0].Text; strings.Contains(text, whyNoMemory) != c.want {
				t.Errorf("%+v: the verdict is %q, want it to blame memory: %v", c, text, c.want)
			}
		}
	}
}
