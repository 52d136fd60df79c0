package engine

import (
	"encoding/binary"
	"testing"
	"time"

	"sheaf/engine/packet/packettest"
)

// A device and a server exchange datagrams, and the server then leaves the peer's reach.
func TestNarrowerReachEndsOnlyThePeersFlows(t *testing.T) {
	for reach, server := range map[string]string{"local": "10.2.0.10", "10.2.0.10:1883": "10.2.0.10", "gateway": "10.99.0.2"} {
		for name, test := range map[string]struct{ serverOpens, serverContinues, deviceContinues bool }{
			"both continue":        {false, true, true},
			"the device pauses":    {false, true, false},
			"the server pauses":    {false, false, true},
			"the server opened it": {true, true, true},
		} {
			g, p := onHost(t, reach)
			fromDevice := packettest.UDP("10.1.0.7", server)
			fromServer := packettest.UDP(server, "10.1.0.7")
			binary.BigEndian.PutUint32(fromServer[20:], 1883<<16|40000)
			if test.serverOpens {
				g.path.outbound.selectLane(0, fromHost, fromServer)
			}
			if !passes(g, 0, p, fromDevice) {
				t.Fatalf("reach %s, %s: the first datagram is refused", reach, name)
			}
			must(t, p.Configure(&Config{}, &Peer{Reach: []string{}}))
			for now := time.Duration(0); now <= time.Hour; now += time.Minute {
				isLast := now == time.Hour
				if test.serverContinues || isLast {
					g.path.outbound.selectLane(now, fromHost, fromServer)
				}
				if (test.deviceContinues || isLast) && passes(g, now, p, fromDevice) != test.serverOpens {
					t.Errorf("reach %s, %s: after %v, passes is not %v", reach, name, now, test.serverOpens)
					break
				}
			}
		}
	}
}
