package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/order"
)

// together runs f for all guests concurrently, and fails the test on any error.
func (h *hypervisor) together(f func(number int, g *guest) error) {
	h.t.Helper()
	var all sync.WaitGroup
	faults := make([]error, len(h.guests))
	for i, g := range h.guests {
		all.Go(func() { faults[i] = f(i+1, g) })
	}
	all.Wait()
	for _, err := range faults {
		if err != nil {
			h.t.Fatal(err)
		}
	}
}

// use switches all guests to their NIC of the given kind.
func (h *hypervisor) use(k kind) {
	h.t.Helper()
	h.together(func(number int, g *guest) error { return g.try("net", seat{1, number}.net(k), nil) })
}

// A conversation is an MQTT exchange in which each guest publishes readings and subscribes to those of all
// guests.
type conversation struct {
	h      *hypervisor
	broker netip.AddrPort
	topic  string // topic is the prefix of each guest's topic.
	qos    byte
	sent   int // sent counts the messages per guest.
}

// converse connects a client in each guest. The clients use IPv6 at QoS 1, and IPv4 otherwise.
func (h *hypervisor) converse(topic string, qos byte) *conversation {
	h.t.Helper()
	host := h.broker().host4
	if qos == 1 {
		host = h.broker().host6
	}
	c := &conversation{h: h, broker: netip.AddrPortFrom(host, 1883), topic: topic, qos: qos}
	c.connect()
	return c
}

func (c *conversation) connect() {
	c.h.t.Helper()
	c.h.together(func(number int, g *guest) error {
		return g.try("connect", order.Client{Name: c.client(number), Broker: c.broker, Topic: c.topic + "/+", QoS: c.qos}, nil)
	})
}

func (c *conversation) client(number int) string { return fmt.Sprintf("%s-%d", c.topic, number) }

// publish makes each guest publish count messages at the given interval, with staggered start times.
func (c *conversation) publish(count int, every time.Duration) {
	c.h.t.Helper()
	c.h.together(func(number int, g *guest) error {
		time.Sleep(time.Duration(number) * every / guestCount)
		return g.try("publish", order.Publish{Name: c.client(number), Topic: fmt.Sprintf("%s/%d", c.topic, number), QoS: c.qos, First: c.sent, Count: count, Every: every}, nil)
	})
	c.sent += count
}

// brisk is the publishing interval for tests that do not count bytes.
const brisk = 50 * time.Millisecond

// settled waits until every guest has received every message. It fails the test on duplicates, reordering or
// a broken connection, and returns the latency of each guest's own messages.
func (c *conversation) settled() []order.Quantiles {
	t := c.h.t
	t.Helper()
	var got []order.Received
	eventually(t, longestTimer, func() string {
		got = make([]order.Received, len(c.h.guests))
		c.h.together(func(number int, g *guest) error {
			return g.try("received", order.Name{Name: c.client(number)}, &got[number-1])
		})
		for i, r := range got {
			if r.Lost != "" {
				t.Fatalf("guest %d: %s", i+1, r.Lost)
			}
			for number := range c.h.guests {
				if s := r.Topics[fmt.Sprintf("%s/%d", c.topic, number+1)]; s.Count < c.sent {
					return fmt.Sprintf("guest %d has %d messages of guest %d, of %d: %+v", i+1, s.Count, number+1, c.sent, r.Topics)
				}
			}
		}
		return ""
	})
	var own []order.Quantiles
	for i, r := range got {
		own = append(own, r.Own)
		for topic, s := range r.Topics {
			if s != (order.Sequence{Count: c.sent, Last: c.sent - 1}) {
				t.Errorf("guest %d: %s: %+v of %d messages", i+1, topic, s, c.sent)
			}
		}
		if len(r.Topics) != len(c.h.guests) {
			t.Errorf("guest %d: %d topics", i+1, len(r.Topics))
		}
	}
	return own
}

func (c *conversation) end() {
	c.h.t.Helper()
	c.h.together(func(number int, g *guest) error {
		return g.try("disconnect", order.Name{Name: c.client(number)}, nil)
	})
}

// These are the message count and interval for tests that count bytes. The interval lets each exchange finish
// before the next, including delayed ACKs (40 ms in Linux). Otherwise the amount of batching would depend on
// the guests' speed.
const (
	messages = 24
	slow     = 250 * time.Millisecond
)

// notify runs a conversation over one kind of NIC, and returns the WAN bytes per delivered message.
func (h *hypervisor) notify(k kind, qos byte) float64 {
	t := h.t
	t.Helper()
	h.use(k)
	h.talks++
	c := h.converse(fmt.Sprintf("%s-%d-%d", k.name, qos, h.talks), qos)
	c.publish(2, brisk) // Let the gateways learn the topics.
	c.settled()
	s := h.host.site
	if k == device {
		s = h.device.site
	}
	time.Sleep(500 * time.Millisecond)
	up0, down0 := s.wanCount()
	c.publish(messages, slow)
	own := c.settled()
	time.Sleep(500 * time.Millisecond)
	up1, down1 := s.wanCount()
	c.end()
	up, down := up1.sub(up0), down1.sub(down0)
	bytes := float64(up.bytes+down.bytes) / float64(messages*len(h.guests)*len(h.guests))
	t.Logf("%s, QoS %d: %.2f bytes per delivered message; WAN up %d packets %d bytes, down %d packets %d bytes; from publish to notification:",
		k.name, qos, bytes, up.packets, up.bytes, down.packets, down.bytes)
	for i, q := range own {
		t.Logf("  guest %d: p50 %.2f ms, p99 %.2f ms, max %.2f ms", i+1, ms(q.P50), ms(q.P99), ms(q.Max))
	}
	return bytes
}

// TestGuests tests every kind of VM port on a gateway without a TUN interface or root. The subtests share the
// guests, because booting is slow.
func TestGuests(t *testing.T) {
	concurrently(t) // It takes longer than any other test.
	h := newHypervisor(t)
	begin := time.Now()
	h.bootGuests()
	t.Logf("%d guests booted after %v", guestCount, time.Since(begin).Round(time.Millisecond))
	h.wantNobody()
	var traffic *capture
	h.outside(func() { traffic = h.host.site.captureOn("any", 128) })
	for _, qos := range []byte{0, 1} {
		for _, k := range kinds {
			h.part(fmt.Sprintf("%s, QoS %d", k.name, qos), func(*testing.T) { h.compareWithDevice(k, qos) })
		}
	}
	h.part("apart", h.apart)
	h.part("names", h.names)
	h.part("spoofed", h.spoofs)
	h.part("floods", h.floods)
	h.part("ports by command", h.portsByCommand)
	h.part("gateway killed", h.gatewayKilled)
	h.part("guest killed", h.guestKilled)
	h.part("capture", func(*testing.T) { h.wantOnlyCarrier(traffic) })
	reportGateways(t, h.gateways...)
}

// Each guest receives each message once. The link bytes are at most 5 % above those of the same guests behind
// a TUN interface.
func (h *hypervisor) compareWithDevice(k kind, qos byte) {
	h.t.Helper()
	if _, measured := h.behind[qos]; !measured {
		h.behind[qos] = h.notify(device, qos)
	}
	wantBytes(h.t, "a port against a TUN interface", h.notify(k, qos), h.behind[qos], 1.05*h.behind[qos])
}

// wantNobody fails the test if the hypervisor's gateway has privileges or a TUN interface.
func (h *hypervisor) wantNobody() {
	h.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", h.host.cmd.Process.Pid))
	if err != nil {
		h.t.Fatal(err)
	}
	for _, line := range []string{"Uid:\t65534\t65534\t65534\t65534\n", "CapEff:\t0000000000000000\n"} {
		if !strings.Contains(string(b), line) {
			h.t.Errorf("the gateway's process is not one with %q:\n%s", line, b)
		}
	}
	if s := h.host.mustStatus(); s.Device != "" {
		h.t.Errorf("the gateway has a device %s", s.Device)
	}
}

// wantOnlyCarrier checks that no guest packet appeared on the host's interfaces. Only the tunnel's transport,
// the gateway's DNS queries and link-local multicast are allowed.
func (h *hypervisor) wantOnlyCarrier(c *capture) {
	t := h.t
	t.Helper()
	packets := c.stop()
	raw, err := os.ReadFile(c.path)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range append([]kind{device}, kinds...) {
		for number := range h.guests {
			mac, _ := net.ParseMAC(seat{1, number + 1}.mac(k))
			if bytes.Contains(raw, mac) {
				t.Errorf("the MAC %v of guest %d was seen", mac, number+1)
			}
		}
	}
	carrier := 0
	for _, p := range packets {
		f, _ := flowOf(p)
		outside := []netip.Addr{h.host.site.wan4, h.far.site.wan4}
		switch {
		case f.protocol == syscall.IPPROTO_UDP && slices.Contains(outside, f.src) && slices.Contains(outside, f.dst) && (f.sport == 4747 || f.dport == 4747):
			carrier++
		case f.protocol == syscall.IPPROTO_ICMP && f.src == outside[0] && f.dst == outside[1]: // The host sends ICMP errors while the gateway is down.
		case f.src == beside.At.Addr() && f.dst == beside.At.Addr(): // the gateway's own queries to the host's resolver
		case f.dst.IsLinkLocalMulticast(): // This is neighbour discovery or MLD.
		default:
			t.Errorf("%v", f)
		}
	}
	t.Logf("%d packets, %d of the carrier", len(packets), carrier)
	if carrier == 0 {
		t.Error("the capture has no packet of the carrier")
	}
}
