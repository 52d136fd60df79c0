package e2e

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// A siteLoad is the MQTT traffic of an ordinary site, and the most that split mode may cost there.
type siteLoad struct {
	name, title string
	devices     int
	interval    time.Duration // interval separates a device's messages, or the commands to an idle site.
	qos         byte
	sparkplug   bool // sparkplug replaces the JSON readings with Sparkplug B.
	idle        bool // idle devices publish nothing. They wait for commands.
	wakes       bool // wakes makes a device connect for each message.
	tls         bool
	// targets are in MB a month, for an empty [split] table and for windows of 10 s.
	targets [2]float64
}

var siteLoads = []siteLoad{
	{name: "plc", title: "One PLC, Sparkplug B every second, QoS 0", devices: 1, interval: time.Second, sparkplug: true, targets: [2]float64{210, 85}},
	{name: "1x30s", title: "One sensor, every 30 s, QoS 1", devices: 1, interval: 30 * time.Second, qos: 1, targets: [2]float64{14, 14}},
	{name: "5x10s", title: "5 sensors, every 10 s, QoS 1", devices: 5, interval: 10 * time.Second, qos: 1, targets: [2]float64{160, 45}},
	{name: "20x60s", title: "20 sensors, every 60 s, QoS 0", devices: 20, interval: time.Minute, targets: [2]float64{70, 35}},
	{name: "idle30", title: "30 idle devices, one command a minute", devices: 30, interval: time.Minute, qos: 1, idle: true, targets: [2]float64{12, 12}},
	{name: "wake10", title: "10 devices that connect once a minute, QoS 1", devices: 10, interval: time.Minute, qos: 1, wakes: true, targets: [2]float64{120, 80}},
	{name: "wake10-tls", title: "The same over TLS", devices: 10, interval: time.Minute, qos: 1, wakes: true, tls: true, targets: [2]float64{125, 85}},
}

// keepalive returns a device's MQTT keepalive. An idle site mixes the defaults of common libraries.
func (s siteLoad) keepalive(device int) time.Duration {
	if s.idle {
		return 15 * time.Second << (device % 3)
	}
	return time.Minute
}

// A messageSource returns a device's next message.
type messageSource func() (topic string, body []byte)

// source returns the messages of a device. They are the same in every run.
func (s siteLoad) source(t *testing.T, device int) messageSource {
	random, n := rand.New(rand.NewPCG(uint64(device), 1)), 0
	if s.sparkplug && *benchFeedDir != "" {
		feed := feedRun{feed: "sparkplug"}.load(t, 24*time.Hour)
		return func() (string, []byte) {
			m := feed[n%len(feed)]
			n++
			return m.Topic, m.Payload
		}
	}
	clock, temperature := time.Unix(1_800_000_000, 0).Add(time.Duration(random.Int64N(int64(s.interval)))), 85+10*random.Float64()
	return func() (string, []byte) {
		n, clock, temperature = n+1, clock.Add(s.interval), temperature+0.1*random.NormFloat64()
		current, pressure, voltage := 2.4+0.4*random.NormFloat64(), 0.327927*math.Round(random.NormFloat64())+0.054711, 230+10*random.NormFloat64()
		if s.sparkplug {
			return "spBv1.0/works/DDATA/plc/pump", sparkplugData(clock, n, current, pressure, temperature, voltage,
				0.2+0.003*random.NormFloat64(), 0.27+0.003*random.NormFloat64(), temperature/3, 122+random.NormFloat64())
		}
		return fmt.Sprintf("site/works-2/sensor-%02d/telemetry", device),
			fmt.Appendf(nil, `{"ts":%d,"current":%.6g,"pressure":%.6g,"temperature":%.6g,"voltage":%.6g}`, clock.Unix(), current, pressure, temperature, voltage)
	}
}

// sparkplugData encodes a Sparkplug B payload whose metrics are floats with aliases.
func sparkplugData(at time.Time, seq int, values ...float64) []byte {
	millis := uint64(at.UnixMilli())
	payload := binary.AppendUvarint([]byte{1 << 3}, millis)
	for i, v := range values {
		metric := binary.AppendUvarint([]byte{2 << 3, byte(i + 1), 3 << 3}, millis)
		metric = binary.LittleEndian.AppendUint32(append(metric, 4<<3, 9, 12<<3|5), math.Float32bits(float32(v)))
		payload = append(append(payload, 2<<3|2, byte(len(metric))), metric...)
	}
	return binary.AppendUvarint(append(payload, 3<<3), uint64(seq%256))
}

func commandTopic(device int) string { return fmt.Sprintf("cmd/works-2/sensor-%02d", device) }
