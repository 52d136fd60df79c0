package engine

import (
	"net/netip"
	"testing"

	"sheaf/engine/packet/packettest"
	"sheaf/netstack"
	"sheaf/tunnel"
)

func TestOnlyTheGatewaysRejectionIsBlamedOnReach(t *testing.T) {
	for client, broker := range map[string]string{"10.1.0.7": "10.2.0.10", "fd01::7": "fd02::10"} {
		g, out := hub(t, map[string]string{"hub": "10.2.0.0/24 fd02::/64"})
		p, sent, to := g.path.peers.ByName("hub"), packettest.UDP(client, broker), netip.MustParseAddr(broker)
		firewall := netstack.AppendUnreachable(nil, sent, netstack.Prohibited, to)
		gateway, _ := netstack.AppendRejection(nil, sent)
		for i, want := range []netip.AddrPort{{}, netip.AddrPortFrom(to, 1883)} {
			g.path.inbound.deliver(p, tunnel.ClassMessages, [][]byte{firewall, gateway}[i:i+1])
			if got := p.Symptoms.Status(g.clock.Now()).Rejected; got != want || len(out.packets) != i+1 {
				t.Errorf("rejected %v, want %v; %d packets delivered", got, want, len(out.packets))
			}
		}
		if again, _ := netstack.AppendRejection(nil, gateway); again != nil {
			t.Error("a rejection was rejected")
		}
	}
}
