//go:build linux

package lab

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/check"
)

// A FanOut is one topic with many subscribers.
type FanOut struct {
	Protocol        string // Protocol is a key of pubsub.Protocols. The default is MQTT.
	Topic           string // The default is plant/line-3/state.
	PublisherAtSite bool   // PublisherAtSite puts the publisher at the clients' site instead of the broker's.
	Subscribers     int
	Rate            int
	QoS             byte
	Length          time.Duration
	Broker          netip.AddrPort // The default is the protocol's port on the broker's host.
	TLS             *Credentials   // nil for none
	Terminated      bool           // Terminated means that a gateway terminates TLS, which the publisher bypasses.
}

// A Measurement holds a fan-out's delivery report and WAN counters.
type Measurement struct {
	*check.Report
	up, down Counters // at the clients' gateway
}

// PerMessage returns the WAN's IP bytes for each delivered message.
func (m *Measurement) PerMessage() float64 {
	return float64(m.up.Bytes+m.down.Bytes) / float64(max(m.Received, 1))
}

// FanOut runs a fan-out between the broker and the clients' site and measures
// it. The publisher is beside the broker.
func (l *Lab) FanOut(f FanOut) *Measurement {
	l.T.Helper()
	return l.FanOutWith(f, func() {})
}

// FanOutWith is FanOut with an action that starts after a third of its length. The fan-out
// lasts at least until the action returns.
func (l *Lab) FanOutWith(f FanOut, meanwhile func()) *Measurement {
	l.T.Helper()
	topic := cmp.Or(f.Topic, "plant/line-3/state")
	plain := netip.AddrPortFrom(l.Broker().Host4, ProtocolOf(f.Protocol).Port)
	broker := cmp.Or(f.Broker, plain)
	publishAt := broker
	publishTLS := f.TLS
	if f.Terminated {
		publishAt = plain
		publishTLS = nil
	}
	subs := l.Clients().LAN.StartRole("subscribe", Subscribers{
		Protocol: f.Protocol,
		Broker:   broker,
		First:    l.Clients().Host4,
		Count:    f.Subscribers,
		Topic:    topic,
		QoS:      f.QoS,
		TLS:      f.TLS,
	})
	time.Sleep(500 * time.Millisecond) // Wait for the last ACKs of the subscriptions.
	sent0, got0 := l.Clients().WANCounters()
	beside := l.Broker()
	from := l.Broker().Host(1)
	if f.PublisherAtSite {
		beside = l.Clients()
		from = l.Clients().Host(f.Subscribers)
	}
	pub := beside.LAN.StartRole("publish", Publisher{
		Protocol: f.Protocol,
		Broker:   publishAt,
		From:     from,
		Topic:    topic,
		QoS:      f.QoS,
		Rate:     f.Rate,
		For:      f.Length,
		Extend:   true,
		TLS:      publishTLS,
	})
	time.Sleep(f.Length / 3)
	meanwhile()
	var p check.Log
	pub.Finish(&p)
	subs.AwaitDeliveries(p)
	time.Sleep(500 * time.Millisecond) // Count the last acknowledgements too.
	sent1, got1 := l.Clients().WANCounters()
	return &Measurement{up: sent1.Sub(sent0), down: got1.Sub(got0), Report: subs.Deliveries(p)}
}

// FanOutDirect measures a fan-out that goes around the tunnel.
func (l *Lab) FanOutDirect(f FanOut) *Measurement {
	l.T.Helper()
	l.SetDirectRoutes(true)
	defer l.SetDirectRoutes(false)
	m := l.FanOut(f)
	m.Log(l.T, "plain")
	m.WantComplete(l.T, f.Subscribers)
	return m
}

// WantComplete fails the test unless every message came to every subscriber
// once, in order and as it was sent, over connections that never broke.
func (m *Measurement) WantComplete(t *testing.T, subscribers int) {
	t.Helper()
	if len(m.Subscribers) != subscribers {
		t.Errorf("%d subscribers, not %d", len(m.Subscribers), subscribers)
	}
	WantFaultless(t, m.Report)
}

// WantFaultless fails the test if a connection broke, or the checker found anything else.
func WantFaultless(t *testing.T, r *check.Report) {
	t.Helper()
	if faults := r.Beyond(&check.Report{}, check.ExactlyOnce); len(faults) > 0 {
		t.Errorf("the report is %v, want each message exactly once:\n%s", r, Tail(strings.Join(faults, "\n"), 5))
	}
}

// CompareWith checks the bytes per message, as WantBytes does, and records the latency beside
// that of a baseline.
func (m *Measurement) CompareWith(t *testing.T, what string, baseline *Measurement, limit float64) {
	t.Helper()
	WantBytes(t, what, m.PerMessage(), baseline.PerMessage(), limit)
	ObserveTime(t, what+", p50", m.Latency.P50, baseline.Latency.P50)
	ObserveTime(t, what+", p99", m.Latency.P99, baseline.Latency.P99)
}

// Log logs the figures.
func (m *Measurement) Log(t *testing.T, what string) {
	t.Helper()
	t.Logf("%s: %d messages, %d deliveries; "+
		"WAN up %d packets %d bytes, down %d packets %d bytes: %.2f bytes per delivery; %v; to the last: %v",
		what, m.Sent, m.Received, m.up.Packets, m.up.Bytes,
		m.down.Packets, m.down.Bytes, m.PerMessage(), m.Latency, m.Last)
}

// Telemetry has devices report, and returns the WAN's IP bytes for each of their
// messages.
func (l *Lab) Telemetry(what string, a Reporters) (bytes float64) {
	t := l.T
	t.Helper()
	var p published
	h := l.Clients().LAN.StartRole("report", a)
	time.Sleep(500 * time.Millisecond)
	sent0, got0 := l.Clients().WANCounters()
	h.Finish(&p)
	time.Sleep(500 * time.Millisecond)
	sent1, got1 := l.Clients().WANCounters()
	up, down := sent1.Sub(sent0), got1.Sub(got0)
	bytes = float64(up.Bytes+down.Bytes) / float64(p.Sent)
	t.Logf("%s: %d messages; WAN up %d packets %d bytes, down %d packets %d bytes: %.1f bytes per message; acknowledged after %v",
		what, p.Sent, up.Packets, up.Bytes, down.Packets, down.Bytes, bytes, p.Latency)
	if p.Sent == 0 || p.Failed > 0 {
		t.Errorf("%s: %d of %d not acknowledged", what, p.Failed, p.Sent)
	}
	return bytes
}
