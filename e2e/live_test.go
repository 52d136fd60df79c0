package e2e

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/tools/checker/check"
)

// A fanout is one topic with many subscribers.
type fanout struct {
	protocol    string // protocol is a key of pubsub.Protocols. The default is MQTT.
	topic       string // The default is plant/line-3/state.
	far         bool   // far puts the publisher at the clients' site instead of the broker's.
	subscribers int
	rate        int
	qos         byte
	length      time.Duration
	broker      netip.AddrPort // The default is the protocol's port on the broker's host.
	tls         *credentials   // nil for none
	front       bool           // front means that a gateway terminates TLS, which the publisher bypasses.
}

// A measurement holds a fan-out's delivery report and WAN counters.
type measurement struct {
	*check.Report
	up, down count // at the clients' gateway
}

// perMessage returns the WAN's IP bytes for each delivered message.
func (m *measurement) perMessage() float64 {
	return float64(m.up.bytes+m.down.bytes) / float64(max(m.Received, 1))
}

// fanOut runs a fan-out between the broker and the clients' site and measures
// it. The publisher is beside the broker.
func (l *lab) fanOut(f fanout) *measurement {
	l.t.Helper()
	return l.fanOutWith(f, func() {})
}

// fanOutWith is fanOut with an action that starts after a third of its length. The fan-out
// lasts at least until the action returns.
func (l *lab) fanOutWith(f fanout, meanwhile func()) *measurement {
	l.t.Helper()
	topic := cmp.Or(f.topic, "plant/line-3/state")
	plain := netip.AddrPortFrom(l.broker().host4, protocolOf(f.protocol).Port)
	broker := cmp.Or(f.broker, plain)
	publishAt, publishTLS := broker, f.tls
	if f.front {
		publishAt, publishTLS = plain, nil
	}
	subs := l.clients().lan.help("subscribe", subscribers{
		Protocol: f.protocol, Broker: broker, First: l.clients().host4, Count: f.subscribers, Topic: topic, QoS: f.qos, TLS: f.tls,
	})
	time.Sleep(500 * time.Millisecond) // Wait for the last ACKs of the subscriptions.
	sent0, got0 := l.clients().wanCount()
	beside, from := l.broker(), addressAfter(l.broker().host4, 1)
	if f.far {
		beside, from = l.clients(), addressAfter(l.clients().host4, f.subscribers)
	}
	pub := beside.lan.help("publish", publisher{
		Protocol: f.protocol, Broker: publishAt, From: from, Topic: topic, QoS: f.qos, Rate: f.rate, For: f.length, Extend: true, TLS: publishTLS,
	})
	time.Sleep(f.length / 3)
	meanwhile()
	var p check.Log
	pub.finish(&p)
	subs.awaitDeliveries(p)
	time.Sleep(500 * time.Millisecond) // Count the last acknowledgements too.
	sent1, got1 := l.clients().wanCount()
	return &measurement{up: sent1.sub(sent0), down: got1.sub(got0), Report: subs.deliveries(p)}
}

// plainly measures a fan-out that goes around the tunnel.
func (l *lab) plainly(f fanout) *measurement {
	l.t.Helper()
	l.plainRoutes(true)
	defer l.plainRoutes(false)
	m := l.fanOut(f)
	m.report(l.t, "plain")
	m.wantComplete(l.t, f.subscribers)
	return m
}

// wantComplete fails the test unless every message came to every subscriber
// once, in order and as it was sent, over connections that never broke.
func (m *measurement) wantComplete(t *testing.T, subscribers int) {
	t.Helper()
	if len(m.Subscribers) != subscribers {
		t.Errorf("%d subscribers, not %d", len(m.Subscribers), subscribers)
	}
	wantFaultless(t, m.Report)
}

// wantFaultless fails the test if a connection broke, or the checker found anything else.
func wantFaultless(t *testing.T, r *check.Report) {
	t.Helper()
	if faults := r.Beyond(&check.Report{}, check.ExactlyOnce); len(faults) > 0 {
		t.Errorf("%v\n%s", r, tail(strings.Join(faults, "\n"), 5))
	}
}

// compareWith checks the bytes per message, as wantBytes does, and records the latency beside
// that of a baseline.
func (m *measurement) compareWith(t *testing.T, what string, baseline *measurement, limit float64) {
	t.Helper()
	wantBytes(t, what, m.perMessage(), baseline.perMessage(), limit)
	observeTime(t, what+", p50", m.Latency.P50, baseline.Latency.P50)
	observeTime(t, what+", p99", m.Latency.P99, baseline.Latency.P99)
}

// report logs the figures.
func (m *measurement) report(t *testing.T, what string) {
	t.Helper()
	t.Logf("%s: %d messages, %d deliveries; WAN up %d packets %d bytes, down %d packets %d bytes: %.2f bytes per delivery; %v; to the last: %v",
		what, m.Sent, m.Received, m.up.packets, m.up.bytes, m.down.packets, m.down.bytes, m.perMessage(), m.Latency, m.Last)
}

// TestFanOut compares the link bytes and latency of a fan-out to 100 subscribers with and without the tunnel.
func TestFanOut(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto()
	gateways := l.tunnel(tunnelOptions{offload: true})
	defer wantNothingLost(t, gateways...)
	f := fanout{subscribers: 100, rate: 20, length: 5 * time.Second}
	plain := l.plainly(f)
	f.length = 10 * time.Second
	m := l.fanOut(f)
	m.report(t, "sheaf")
	m.wantComplete(t, f.subscribers)
	t.Logf("%.1f times fewer bytes", plain.perMessage()/m.perMessage())
	m.compareWith(t, "fan-out to 100", plain, medianSlack*1.3)
	reportGateways(t, gateways...)
}

// telemetry has devices report, and returns the WAN's IP bytes for each of their
// messages.
func (l *lab) telemetry(what string, a reporters) (bytes float64) {
	t := l.t
	t.Helper()
	var p published
	h := l.clients().lan.help("report", a)
	time.Sleep(500 * time.Millisecond)
	sent0, got0 := l.clients().wanCount()
	h.finish(&p)
	time.Sleep(500 * time.Millisecond)
	sent1, got1 := l.clients().wanCount()
	up, down := sent1.sub(sent0), got1.sub(got0)
	bytes = float64(up.bytes+down.bytes) / float64(p.Sent)
	t.Logf("%s: %d messages; WAN up %d packets %d bytes, down %d packets %d bytes: %.1f bytes per message; acknowledged after %v",
		what, p.Sent, up.packets, up.bytes, down.packets, down.bytes, bytes, p.Latency)
	if p.Sent == 0 || p.Failed > 0 {
		t.Errorf("%s: %d of %d not acknowledged", what, p.Failed, p.Sent)
	}
	return bytes
}

// reportGateways logs what the gateways count.
func reportGateways(t *testing.T, gateways ...*gateway) {
	t.Helper()
	for _, g := range gateways {
		t.Logf("%s: %v of a processor, %d MB resident", g.site.gw.name, g.processor(), g.memory()>>20)
		for _, p := range g.mustStatus().Peers {
			for _, lane := range p.Lanes {
				flushes := map[string]uint64{}
				for why, n := range lane.Flushes {
					if n > 0 {
						flushes[why] = n
					}
				}
				t.Logf("%s to %s: %s flushes %v, verbatim %d", g.site.gw.name, p.Name, lane.Class, flushes, lane.Verbatim)
				if lane.TLS.Connections > 0 {
					t.Logf("%s to %s: %s TLS %+v", g.site.gw.name, p.Name, lane.Class, lane.TLS)
				}
			}
			t.Logf("%s to %s: sent %+v", g.site.gw.name, p.Name, p.Sent)
		}
	}
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
