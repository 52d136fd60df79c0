//go:build linux

package vm

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// The broker runs in a guest and serves guests at both sites. Both gateways use only VM ports, without a TUN
// interface or root.
func TestGuestBroker(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{
		l.Clients(): guestTables(l, 1, 1, ""), l.Broker(): guestTables(l, 2, 2, "between = true"),
	}})
	withoutRoot(l, gateways...)
	l.StartAll(gateways...)
	far, near, brokerID := guestID{1, 1}, guestID{2, 1}, guestID{2, 2}
	h := &hypervisor{Lab: l, outer: t, guests: []*guest{
		powerOn(l.Clients().Router, machine{name: "far", nics: guestNICs(l, far)}),
		powerOn(l.Broker().Router, machine{name: "near", nics: guestNICs(l, near)}),
	}}
	broker := boot(l.Broker().Router, machine{name: "broker", nics: guestNICs(l, brokerID), broker: true})
	for _, g := range h.guests {
		g.awaitBoot()
	}
	broker.ask("run", order.Run{Argv: []string{"/mosquitto", "-c", "/etc/mosquitto.conf"}, Port: 1883, Wait: 30 * time.Second}, nil)
	for qos, k := range portKinds {
		broker.ask("net", brokerID.net(k), nil)
		h.onAllGuests(func(number int, g *guest) error { return g.try("net", []guestID{far, near}[number-1].net(k), nil) })
		c := &conversation{
			h: h, topic: "to-a-guest-" + k.name, qos: byte(qos),
			broker: netip.AddrPortFrom(brokerID.addresses(k)[qos%2], 1883), // The second kind uses IPv6.
		}
		c.connect()
		sent0, _ := l.Clients().WANCounters()
		c.publish(40, fastInterval)
		own := c.settled()
		sent1, _ := l.Clients().WANCounters()
		t.Logf("%s, QoS %d: far p50 %.2f ms, max %.2f ms; beside the broker p50 %.2f ms, max %.2f ms; WAN up %+v",
			k.name, qos, lab.Milliseconds(own[0].P50), lab.Milliseconds(own[0].Max), lab.Milliseconds(own[1].P50), lab.Milliseconds(own[1].Max), sent1.Sub(sent0))
		c.end()
		for _, p := range []struct {
			g    *lab.Gateway
			port string
		}{{gateways[0], far.port(k)}, {gateways[1], near.port(k)}, {gateways[1], brokerID.port(k)}} {
			if s := portStatus(l, p.g, p.port); s.Link.Received == 0 || s.Link.Sent == 0 {
				t.Errorf("%s: the link of port %s is %+v, want frames in both directions", p.g.Name, p.port, s.Link)
			}
		}
	}
	for _, g := range gateways {
		for _, p := range g.MustStatus().Peers {
			if p.Refused > 0 {
				t.Errorf("%s: %d packets refused", g.Name, p.Refused)
			}
		}
	}
}
