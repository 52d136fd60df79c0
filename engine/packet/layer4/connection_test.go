package layer4

import (
	"net/netip"
	"testing"

	"sheaf/engine/packet/packettest"
	"sheaf/netstack"
)

func TestConnectionOf(t *testing.T) {
	const fragmentOffset, lastByteOfDestination = 7, 19
	client, server := netip.MustParseAddrPort("10.1.0.7:2048"), netip.MustParseAddrPort("10.2.0.10:1883")
	unreachable := func() []byte {
		return netstack.AppendUnreachable(nil, packettest.TCP(server, client), netstack.NoRoute, netip.MustParseAddr("10.1.0.1"))
	}
	for name, c := range map[string]struct {
		packet []byte
		ok     bool
	}{
		"segment":                 {packettest.TCP(client, server), true},
		"error about a reply":     {unreachable(), true},
		"error to another host":   {packettest.Set(unreachable(), lastByteOfDestination, 11), false},
		"later fragment":          {packettest.Set(packettest.TCP(client, server), fragmentOffset, 1), false},
		"error without its quote": {unreachable()[:30], false},
		"no packet":               {nil, false},
	} {
		from, to, ok := ConnectionOf(packettest.Header(c.packet))
		if ok != c.ok || ok && (from != client || to != server) || !ok && (from.IsValid() || to.IsValid()) {
			t.Errorf("%s: from %v to %v, %v", name, from, to, ok)
		}
	}
}
