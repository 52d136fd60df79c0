package engine

import (
	"bytes"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"sheaf/engine/config"
	"sheaf/engine/packet/packettest"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

// These are the keys of a peer whose LAN is translated.
var (
	mappedSubnets = Prefixes{{Prefix: netip.MustParsePrefix("10.1.0.0/16")}}
	mappedLAN     = map[string]string{"192.168.1.0/24": "10.1.0.0/24"}
)

// A transferOutcome is what a peer's packets have caused in a gateway.
type transferOutcome struct {
	Packets          [][]byte
	Refused, Devices any
}

// deliverTransfer returns the outcome of three super-segments from a peer, which arrive whole or as their segments.
func deliverTransfer(t *testing.T, table Peer, from, to netip.AddrPort, isWhole bool, change func(*Gateway)) transferOutcome {
	g, out := hub(t, map[string]string{"site": "10.1.0.0/16 fd01::/64"})
	p := g.path.peers.ByName("site")
	must(t, p.Configure(&Config{}, &table))
	change(g)

	for i := range uint32(3) {
		whole := packettest.Transfer(from, to, i*40*packettest.SegmentSize, 40)
		if isWhole {
			g.path.inbound.deliverWhole(p, tunnel.ClassBulk, whole)
		} else {
			g.path.inbound.deliver(p, tunnel.ClassBulk, packettest.Segments(whole))
		}
	}
	return transferOutcome{Packets: out.packets, Refused: p.Refused.Load(), Devices: p.Devices.Status()}
}

// A peer gains nothing by sending super-segments: the same packets pass, and the same are refused and counted.
func TestSuperSegmentIsCheckedAsItsSegments(t *testing.T) {
	const site, server = "10.1.0.7:40000", "10.2.0.10:22"
	anywhere := []string{"local", "peers"}
	// This claims that the main port takes super-segments, so that their first segments are offered to a stack.
	toStack := func(g *Gateway) {
		g.path.local.hasOffloads = true
		g.path.local.divert = func(packets [][]byte) [][]byte {
			must(t, g.path.local.main.Write(packets))
			return nil
		}
	}

	for _, c := range []struct {
		name     string
		table    Peer
		from, to string
		change   func(*Gateway)
		passed   int
	}{
		{"permitted", Peer{Reach: anywhere}, site, server, nil, 120},
		{"IPv6", Peer{Reach: anywhere}, "[fd01::7]:40000", "[fd02::10]:22", nil, 120},
		{"outside allowed", Peer{Reach: anywhere}, "10.3.0.7:40000", server, nil, 0},
		{"outside reach", Peer{Reach: []string{"10.2.0.10:1883"}}, site, server, nil, 0},
		{"rate.packets", Peer{Reach: anywhere, Rate: config.Rate{Packets: 200}}, site, server, nil, 50},
		{"rate.bytes", Peer{Reach: anywhere, Rate: config.Rate{Bytes: 200 * 1040}}, site, server, nil, 50},
		{"map", Peer{Reach: anywhere, Allowed: mappedSubnets, Map: mappedLAN}, "192.168.1.7:40000", server, nil, 120},
		{"map and rate", Peer{Reach: anywhere, Rate: config.Rate{Packets: 200}, Allowed: mappedSubnets, Map: mappedLAN},
			"192.168.1.7:40000", server, nil, 50},
		{"a connection that ends in the gateway", Peer{Reach: anywhere}, site, server, toStack, 120},
	} {
		if c.change == nil {
			c.change = func(*Gateway) {}
		}
		synctest.Test(t, func(t *testing.T) {
			from, to := netip.MustParseAddrPort(c.from), netip.MustParseAddrPort(c.to)
			want := deliverTransfer(t, c.table, from, to, false, c.change)
			got := deliverTransfer(t, c.table, from, to, true, c.change)
			if len(got.Packets) != c.passed || !slices.EqualFunc(got.Packets, want.Packets, bytes.Equal) {
				t.Errorf("%s: %d packets pass, want %d, equal to the %d single ones", c.name, len(got.Packets), c.passed, len(want.Packets))
			}

			got.Packets, want.Packets = nil, nil
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s: the counters are %+v, want %+v", c.name, got, want)
			}
		})
	}
}

// A guest has no offloads, so only a super-segment for the TUN interface stays whole.
func TestSuperSegmentForAGuestIsSplit(t *testing.T) {
	g, _ := hub(t, map[string]string{"broker": "10.2.0.0/24"})
	addGuests(t, g, routedHost)
	g.path.local.hasOffloads = true
	for to, want := range map[string]bool{"10.1.0.11:22": false, "192.0.2.1:22": true} {
		whole := packettest.Transfer(netip.MustParseAddrPort("10.2.0.1:40000"), netip.MustParseAddrPort(to), 0, 2)
		if got := g.path.local.takesWhole(whole); got != want {
			t.Errorf("a super-segment for %s stays whole: %v, want %v", to, got, want)
		}
	}
}

// A super-segment from the host is translated, queued and counted as its segments would be.
func TestRouteWhole(t *testing.T) {
	g, out := hub(t, map[string]string{"site": "10.1.0.0/16"})
	p := g.path.peers.ByName("site")
	must(t, p.Configure(&Config{}, &Peer{Allowed: mappedSubnets, Map: mappedLAN}))
	transfer := func(to string) supersegment.Packet {
		return packettest.Transfer(netip.MustParseAddrPort("10.2.0.10:40000"), netip.MustParseAddrPort(to), 0, 40)
	}

	o := g.path.outbound
	queue := p.Lanes[tunnel.ClassBulk].Queue
	queue.SetKeepsWhole(true)
	for to, want := range map[string]bool{"10.1.0.7:22": true, "10.1.0.7:1883": false, "10.9.0.7:22": false} {
		if got := o.wantsWhole(transfer(to)); got != want {
			t.Errorf("a super-segment for %s is wanted whole: %v, want %v", to, got, want)
		}
	}

	o.routeWhole(fromHost, transfer("10.1.0.7:22"))
	taken := queue.Take(nil, 0, 1<<20, false)
	if len(taken) != 1 || !bytes.Equal(taken[0].Data, transfer("192.168.1.7:22").Bytes()) {
		t.Fatalf("the queue has %d packets, want the translated super-segment", len(taken))
	}
	p.CountSent(0, taken[0].Data, taken[0].Count())
	if got := p.Devices.Status(); len(got) != 1 || got[0].Packets != 40 || got[0].BytesSent != 40*1040 {
		t.Errorf("the clients are %+v, want one with 40 packets of 1040 bytes", got)
	}

	o.routeWhole(fromHost, transfer("10.9.0.7:22")) // Its route has gone since the forecast.
	if got := o.unroutable.Load(); got != 40 || len(out.packets) != 1 {
		t.Errorf("%d packets are unroutable and %d errors were sent, want 40 and 1", got, len(out.packets))
	}
}
