package verdict

import (
	"net/netip"
	"testing"

	"sheaf/engine/internal/datapath/split"
	"sheaf/engine/internal/observe/conntrack"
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
