// Package sites defines the MQTT traffic of ordinary sites, and the conditions of their links. The live
// benchmark and the simulation share it, so that their figures can be compared.
//
// It has two sets of cases. A [Case] measures the bill of a site with a [Load]. The matrix compares sheaf with plain
// forwarding for each of [Profiles] and [MatrixLoads]. The simulator runs the matrix in virtual time, and
// `make bench-links` runs it live.
package sites

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// RTT is the round trip of a site's link.
	RTT = 100 * time.Millisecond
	// Training is how many messages cross before any are counted, one every TrainingInterval. A
	// compressor has seen that many after some time in service.
	Training         = 400
	TrainingInterval = 10 * time.Millisecond
	// Warmup is the time in which the devices connect, and Counted is the time that a live run then counts.
	Warmup  = 90 * time.Second
	Counted = 3 * time.Minute
	// IdleWarmup lets an idle site settle. The gateways repeat a device's keepalives only once they have seen
	// their interval, and mosquitto pings its WebSocket clients every five minutes.
	IdleWarmup = 11 * time.Minute
	// BridgeKeepalive is the MQTT keepalive of a bridge. With mosquitto's default of 60 s, it pings in some
	// runs just before each command.
	BridgeKeepalive = 10 * time.Minute
)

// A Load is the MQTT traffic of a site.
type Load struct {
	Name, Title string
	Devices     int
	Interval    time.Duration // Interval separates a device's messages, or the commands to an idle site.
	QoS         byte
	Sparkplug   bool // Sparkplug replaces the JSON readings with Sparkplug B.
	Idle        bool // Idle devices publish nothing. They wait for commands.
	Wakes       bool // Wakes makes a device connect for each message.
	TLS         bool
	// Keepalives has the MQTT keepalives, which the devices take in turn. The default is a minute.
	Keepalives []time.Duration
	// Targets are the most that split mode may cost in MB a month, with an empty [split] table and with
	// windows of 10 s.
	Targets [2]float64
}

// Loads lists the sites of the live benchmark.
var Loads = []Load{
	{
		Name:      "plc",
		Title:     "One PLC, Sparkplug B every second, QoS 0",
		Devices:   1,
		Interval:  time.Second,
		Sparkplug: true,
		Targets:   [2]float64{210, 85},
	},
	{
		Name:     "1x30s",
		Title:    "One sensor, every 30 s, QoS 1",
		Devices:  1,
		Interval: 30 * time.Second,
		QoS:      1,
		Targets:  [2]float64{14, 14},
	},
	{
		Name:     "5x10s",
		Title:    "5 sensors, every 10 s, QoS 1",
		Devices:  5,
		Interval: 10 * time.Second,
		QoS:      1,
		Targets:  [2]float64{160, 45},
	},
	{
		Name:     "20x60s",
		Title:    "20 sensors, every 60 s, QoS 0",
		Devices:  20,
		Interval: time.Minute,
		Targets:  [2]float64{70, 35},
	},
	{
		Name:     "idle30",
		Title:    "30 idle devices, one command a minute",
		Devices:  30,
		Interval: time.Minute,
		QoS:      1,
		Idle:     true,
		Targets:  [2]float64{12, 12},
		// These are the defaults of common libraries.
		Keepalives: []time.Duration{15 * time.Second, 30 * time.Second, time.Minute},
	},
	{
		Name:     "wake10",
		Title:    "10 devices that connect once a minute, QoS 1",
		Devices:  10,
		Interval: time.Minute,
		QoS:      1,
		Wakes:    true,
		Targets:  [2]float64{165, 125},
	},
	{
		Name:     "wake10-tls",
		Title:    "The same over TLS",
		Devices:  10,
		Interval: time.Minute,
		QoS:      1,
		Wakes:    true,
		TLS:      true,
		Targets:  [2]float64{170, 130},
	},
}

// LoadNamed returns one of [Loads]. It panics if there is none of that name.
func LoadNamed(name string) Load {
	return Loads[slices.IndexFunc(Loads, func(l Load) bool { return l.Name == name })]
}

// Keepalive returns a device's MQTT keepalive.
func (l Load) Keepalive(device int) time.Duration {
	if len(l.Keepalives) == 0 {
		return time.Minute
	}
	return l.Keepalives[device%len(l.Keepalives)]
}

// Warmup returns the time before the load's bytes are counted, given the usual time of a load that is not idle.
func (l Load) Warmup(usual time.Duration) time.Duration {
	if l.Idle {
		return max(usual, IdleWarmup)
	}
	return usual
}

// A Schedule says when a device connects and when its first message is due, from the start of the warm-up.
type Schedule struct{ Connect, First time.Duration }

// Schedules returns the schedule of each device. All connect in the first two thirds of the warm-up.
func (l Load) Schedules(warmup time.Duration) []Schedule {
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]Schedule, l.Devices)
	for i := range all {
		all[i].Connect = time.Duration(random.Float64() * float64(min(l.Keepalive(i), warmup*2/3)))
		if l.Devices == 1 {
			all[i].Connect = 0
		}
		// Each device has a slot of its own in the interval, because a chance cluster would favour windows.
		all[i].First = time.Duration((float64(i) + random.Float64()) / float64(l.Devices) * float64(l.Interval))
	}
	return all
}

// A Source returns the next message of a series.
type Source func() (topic string, body []byte)

// Readings returns the messages of a device. They are the same in every run.
func (l Load) Readings(device int) Source {
	random := rand.New(rand.NewPCG(uint64(device), 1))
	n := 0
	clock := time.Unix(1_800_000_000, 0).Add(time.Duration(random.Int64N(int64(l.Interval))))
	temperature := 85 + 10*random.Float64()
	return func() (string, []byte) {
		n++
		clock = clock.Add(l.Interval)
		temperature += 0.1 * random.NormFloat64()
		current := 2.4 + 0.4*random.NormFloat64()
		pressure := 0.327927*math.Round(random.NormFloat64()) + 0.054711
		voltage := 230 + 10*random.NormFloat64()
		if l.Sparkplug {
			return "spBv1.0/works/DDATA/plc/pump", sparkplugData(clock, n, current, pressure, temperature, voltage,
				0.2+0.003*random.NormFloat64(), 0.27+0.003*random.NormFloat64(),
				temperature/3, 122+random.NormFloat64())
		}
		return fmt.Sprintf("site/works-2/sensor-%02d/telemetry", device),
			fmt.Appendf(nil, `{"ts":%d,"current":%.6g,"pressure":%.6g,"temperature":%.6g,"voltage":%.6g}`,
				clock.Unix(), current, pressure, temperature, voltage)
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

// Commands returns the commands to an idle site. The first is due nine tenths into the warm-up.
func (l Load) Commands() Source {
	n := 0
	return func() (string, []byte) {
		n++
		return CommandTopic(n * 11 % l.Devices), fmt.Appendf(nil, `{"id":%d,"valve":%q}`,
			4000+n, []string{"open", "shut"}[n%2])
	}
}

// CommandTopic returns the topic to which an idle device subscribes.
func CommandTopic(device int) string { return fmt.Sprintf("cmd/works-2/sensor-%02d", device) }

// ClientID returns a device's MQTT client identifier.
func ClientID(device int) string { return fmt.Sprintf("works-2-sensor-%02d", device) }

// Monthly converts the bytes of a period to MB in 30 days.
func Monthly(bytes float64, period time.Duration) float64 {
	return bytes * 30 * 24 / period.Hours() / 1e6
}
