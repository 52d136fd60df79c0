//go:build linux

package vm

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

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// onAllGuests runs f for all guests concurrently, and fails the test on any error.
func (h *hypervisor) onAllGuests(f func(number int, g *guest) error) {
	h.T.Helper()
	var all sync.WaitGroup
	faults := make([]error, len(h.guests))
	for i, g := range h.guests {
		all.Go(func() { faults[i] = f(i+1, g) })
	}
	all.Wait()
	for _, err := range faults {
		if err != nil {
			h.T.Fatal(err)
		}
	}
}

// use switches all guests to their NIC of the given kind.
func (h *hypervisor) use(k portKind) {
	h.T.Helper()
	h.onAllGuests(func(number int, g *guest) error { return g.try("net", guestID{1, number}.net(k), nil) })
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
	h.T.Helper()
	host := h.Broker().Host4
	if qos == 1 {
		host = h.Broker().Host6
	}
	c := &conversation{h: h, broker: netip.AddrPortFrom(host, 1883), topic: topic, qos: qos}
	c.connect()
	return c
}

func (c *conversation) connect() {
	c.h.T.Helper()
	c.h.onAllGuests(func(number int, g *guest) error {
		return g.try("connect", order.Client{Name: c.client(number), Broker: c.broker, Topic: c.topic + "/+", QoS: c.qos}, nil)
	})
}

func (c *conversation) client(number int) string { return fmt.Sprintf("%s-%d", c.topic, number) }

// publish makes each guest publish count messages at the given interval, with staggered start times.
func (c *conversation) publish(count int, every time.Duration) {
	c.h.T.Helper()
	c.h.onAllGuests(func(number int, g *guest) error {
		time.Sleep(time.Duration(number) * every / guestCount)
		return g.try("publish", order.Publish{Name: c.client(number), Topic: fmt.Sprintf("%s/%d", c.topic, number), QoS: c.qos, First: c.sent, Count: count, Every: every}, nil)
	})
	c.sent += count
}

// fastInterval is the publishing interval for tests that do not count bytes.
const fastInterval = 50 * time.Millisecond

// settled waits until every guest has received every message. It fails the test on duplicates, reordering or
// a broken connection, and returns the latency of each guest's own messages.
func (c *conversation) settled() []order.Quantiles {
	t := c.h.T
	t.Helper()
	var got []order.Received
	lab.Eventually(t, lab.LongestTimer, func() string {
		got = make([]order.Received, len(c.h.guests))
		c.h.onAllGuests(func(number int, g *guest) error {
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
	c.h.T.Helper()
	c.h.onAllGuests(func(number int, g *guest) error {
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
func (h *hypervisor) notify(k portKind, qos byte) float64 {
	t := h.T
	t.Helper()
	h.use(k)
	h.talks++
	c := h.converse(fmt.Sprintf("%s-%d-%d", k.name, qos, h.talks), qos)
	c.publish(2, fastInterval) // Let the gateways learn the topics.
	c.settled()
	s := h.host.Site
	if k == device {
		s = h.device.Site
	}
	time.Sleep(500 * time.Millisecond)
	up0, down0 := s.WANCounters()
	c.publish(messages, slow)
	own := c.settled()
	time.Sleep(500 * time.Millisecond)
	up1, down1 := s.WANCounters()
	c.end()
	up, down := up1.Sub(up0), down1.Sub(down0)
	bytes := float64(up.Bytes+down.Bytes) / float64(messages*len(h.guests)*len(h.guests))
	t.Logf("%s, QoS %d: %.2f bytes per delivered message; WAN up %d packets %d bytes, down %d packets %d bytes; from publish to notification:",
		k.name, qos, bytes, up.Packets, up.Bytes, down.Packets, down.Bytes)
	for i, q := range own {
		t.Logf("  guest %d: p50 %.2f ms, p99 %.2f ms, max %.2f ms", i+1, lab.Milliseconds(q.P50), lab.Milliseconds(q.P99), lab.Milliseconds(q.Max))
	}
	return bytes
}

// TestGuests tests every kind of VM port on a gateway without a TUN interface or root. The subtests share the
// guests, because booting is slow.
func TestGuests(t *testing.T) {
	lab.ParallelUnlimited(t) // It takes longer than any other test.
	h := newHypervisor(t)
	begin := time.Now()
	h.bootGuests()
	t.Logf("%d guests booted after %v", guestCount, time.Since(begin).Round(time.Millisecond))
	h.wantNobody()
	var traffic *lab.Capture
	h.inParentTest(func() { traffic = h.host.Site.CaptureOn("any", 128) })
	for _, qos := range []byte{0, 1} {
		for _, k := range portKinds {
			h.subtest(fmt.Sprintf("%s, QoS %d", k.name, qos), func(*testing.T) { h.compareWithDevice(k, qos) })
		}
	}
	h.subtest("apart", h.apart)
	h.subtest("names", h.names)
	h.subtest("spoofed", h.spoofs)
	h.subtest("floods", h.floods)
	h.subtest("ports by command", h.portsByCommand)
	h.subtest("gateway killed", h.gatewayKilled)
	h.subtest("guest killed", h.guestKilled)
	h.subtest("capture", func(*testing.T) { h.wantOnlyTransport(traffic) })
	lab.LogGateways(t, h.gateways...)
}

// Each guest receives each message once. The link bytes are at most 5 % above those of the same guests behind
// a TUN interface.
func (h *hypervisor) compareWithDevice(k portKind, qos byte) {
	h.T.Helper()
	if _, measured := h.behind[qos]; !measured {
		h.behind[qos] = h.notify(device, qos)
	}
	lab.WantBytes(h.T, "a port against a TUN interface", h.notify(k, qos), h.behind[qos], 1.05*h.behind[qos])
}

// wantNobody fails the test if the hypervisor's gateway has privileges or a TUN interface.
func (h *hypervisor) wantNobody() {
	h.T.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", h.host.Cmd.Process.Pid))
	if err != nil {
		h.T.Fatal(err)
	}
	for _, line := range []string{"Uid:\t65534\t65534\t65534\t65534\n", "CapEff:\t0000000000000000\n"} {
		if !strings.Contains(string(b), line) {
			h.T.Errorf("the gateway's process is not one with %q:\n%s", line, b)
		}
	}
	if s := h.host.MustStatus(); s.Device != "" {
		h.T.Errorf("the gateway has a device %s", s.Device)
	}
}

// wantOnlyTransport checks that no guest packet appeared on the host's interfaces. Only the tunnel's transport,
// the gateway's DNS queries and link-local multicast are allowed.
func (h *hypervisor) wantOnlyTransport(c *lab.Capture) {
	t := h.T
	t.Helper()
	packets := c.Packets()
	raw, err := os.ReadFile(c.Path)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range append([]portKind{device}, portKinds...) {
		for number := range h.guests {
			mac, _ := net.ParseMAC(guestID{1, number + 1}.mac(k))
			if bytes.Contains(raw, mac) {
				t.Errorf("the MAC %v of guest %d was seen", mac, number+1)
			}
		}
	}
	carrier := 0
	for _, p := range packets {
		f, _ := lab.FlowOf(p)
		outside := []netip.Addr{h.host.Site.WAN4, h.far.Site.WAN4}
		switch {
		case f.Protocol == syscall.IPPROTO_UDP && slices.Contains(outside, f.Src) && slices.Contains(outside, f.Dst) && (f.SrcPort == 4747 || f.DstPort == 4747):
			carrier++
		case f.Protocol == syscall.IPPROTO_ICMP && f.Src == outside[0] && f.Dst == outside[1]: // The host sends ICMP errors while the gateway is down.
		case f.Src == hostResolver.At.Addr() && f.Dst == hostResolver.At.Addr(): // the gateway's own queries to the host's resolver
		case f.Dst.IsLinkLocalMulticast(): // This is neighbour discovery or MLD.
		default:
			t.Errorf("the link carries %v, want only the tunnel's transport and the host's own packets", f)
		}
	}
	t.Logf("%d packets, %d of the carrier", len(packets), carrier)
	if carrier == 0 {
		t.Error("the capture has no packet of the carrier")
	}
}
