//go:build linux

package bench

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"sheaf/e2e/internal/lab"
)

// A workload describes traffic between the clients' site and the broker's. Its phases and values come from a
// fixed seed, so every way carries the same traffic.
type workload struct {
	name     string
	protocol string        // protocol is a key of pubsub.Protocols, or empty if there is no broker.
	length   time.Duration // length is the duration of a full measurement.
	qos      byte
	feeds    func(*rand.Rand) []feed // may be nil
	idle     int                     // MQTT clients that only ping
	bulk     bool                    // one TCP stream towards the clients
	megabits int                     // megabits is the rate of that stream in Mbit/s. Zero means as fast as it goes.
	// offloads turns the NICs' offloads on, as real hosts have them. Such a workload measures CPU
	// time or throughput, and not bytes.
	offloads bool
}

// workloads lists all workloads in the order in which they are measured and printed.
var workloads = []workload{
	{name: "fan-out-1", protocol: "mqtt", length: 5 * time.Second, feeds: alarms("plant/4/alarms", 1)},
	{name: "fan-out-10", protocol: "mqtt", length: 15 * time.Second, feeds: alarms("plant/4/alarms", 10)},
	{name: "fan-out-100", protocol: "mqtt", length: 15 * time.Second, feeds: alarms("plant/4/alarms", 100)},
	{name: "fan-out-500", protocol: "mqtt", length: 5 * time.Second, feeds: alarms("plant/4/alarms", 500)},
	{name: "nats-100", protocol: "nats", length: 5 * time.Second, feeds: alarms("plant.4.alarms", 100)},
	{name: "redis-100", protocol: "redis", length: 5 * time.Second, feeds: alarms("plant.4.alarms", 100)},
	{name: "amqp-100", protocol: "amqp", length: 5 * time.Second, feeds: alarms("plant.4.alarms", 100)},
	{name: "mixed", protocol: "mqtt", length: 5 * time.Second, feeds: mixedTopics},
	{name: "control-200", protocol: "mqtt", length: 20 * time.Second, feeds: commandsAndStatus},
	{name: "telemetry-200", protocol: "mqtt", length: 20 * time.Second, qos: 1, feeds: readings(200, 2*time.Second)},
	{name: "bulk", length: 5 * time.Second, bulk: true},
	{name: "rate-3000", protocol: "mqtt", length: 5 * time.Second, feeds: readings(200, 200*time.Second/3000)},
	{name: "rate-6000", protocol: "mqtt", length: 5 * time.Second, feeds: readings(200, 200*time.Second/6000)},
	{name: "rate-12000", protocol: "mqtt", length: 5 * time.Second, feeds: readings(200, 200*time.Second/12000)},
	{name: "cpu-fan-out-100", protocol: "mqtt", length: 10 * time.Second, feeds: alarms("plant/4/alarms", 100), offloads: true},
	{name: "cpu-telemetry-200", protocol: "mqtt", length: 20 * time.Second, qos: 1, feeds: readings(200, 2*time.Second), offloads: true},
	{name: "lone-message", protocol: "mqtt", length: 10 * time.Second, qos: 1, feeds: readings(1, 100*time.Millisecond), offloads: true},
	{name: "throughput", length: 5 * time.Second, bulk: true, offloads: true},
	{name: "download-20", length: 10 * time.Second, bulk: true, megabits: 20, offloads: true},
	{name: "download-100", length: 10 * time.Second, bulk: true, megabits: 100, offloads: true},
	{name: "telemetry-20", protocol: "mqtt", length: sparseLength, qos: 1, feeds: readings(20, 10*time.Second)},
	{name: "telemetry-10", protocol: "mqtt", length: sparseLength, qos: 1, feeds: readings(10, 5*time.Second)},
	{name: "idle-1000", protocol: "mqtt", length: sparseLength, idle: 1000},
	{name: "idle-100", protocol: "mqtt", length: sparseLength, idle: 100},
	{name: "idle-10", protocol: "mqtt", length: sparseLength, idle: 10},
	{name: "idle-1", protocol: "mqtt", length: sparseLength, idle: 1},
	{name: "nothing", length: sparseLength},
}

// sparseLength is the duration of workloads that leave the machine nearly idle.
const sparseLength = 10 * time.Minute

// sparse reports whether the workload is light enough to be measured in parallel with others.
func (w workload) sparse() bool { return w.length == sparseLength }

// workloadNamed returns one of workloads, and panics if there is none.
func workloadNamed(name string) workload {
	return workloads[slices.IndexFunc(workloads, func(w workload) bool { return w.name == name })]
}

// seeded returns the source of a workload's randomness.
func seeded() *rand.Rand { return rand.New(rand.NewPCG(1, 1)) }

// allFeeds returns the workload's feeds in their initial state.
func (w workload) allFeeds() []feed {
	if w.feeds == nil {
		return nil
	}
	return w.feeds(seeded())
}

// A feed generates the messages of one topic. Clients with numbers from 0 up are at the clients' site, and
// each has its own address.
type feed struct {
	topic        string
	from         int
	to           []int
	phase, every time.Duration
	body         func(seq int, now time.Time) []byte
}

// These clients are on the broker's LAN.
const (
	producer = -1
	consumer = -2
)

// drifting returns a value that takes a normally distributed step at each call.
func drifting(r *rand.Rand, value, deviation float64) func() float64 {
	return func() float64 {
		value += deviation * r.NormFloat64()
		return value
	}
}

// alarms sends 20 messages per second to all subscribers. Each has about 116 bytes and four drifting values.
func alarms(topic string, subscribers int) func(*rand.Rand) []feed {
	return func(r *rand.Rand) []feed {
		temp, press, flow, rpm := drifting(r, 61, 0.05), drifting(r, 4.2, 0.01), drifting(r, 17.5, 0.13), drifting(r, 1480, 1)
		return []feed{{topic, producer, r.Perm(subscribers), 0, time.Second / 20, func(seq int, now time.Time) []byte {
			return fmt.Appendf(nil, `{"seq":%d,"ts":%d,"src":"line4/press2","temp":%.2f,"press":%.3f,"flow":%.2f,"rpm":%.0f,"state":"RUN"}`,
				seq+1, now.UnixMilli(), temp(), press(), flow(), rpm())
		}}}
	}
}

// readings sends telemetry from devices to the consumer at random phases. Each message has about 137 bytes,
// four drifting values and one random value.
func readings(devices int, every time.Duration) func(*rand.Rand) []feed {
	return func(r *rand.Rand) (all []feed) {
		for i := range devices {
			temp, hum := drifting(r, 18+10*r.Float64(), 0.05), drifting(r, 30+40*r.Float64(), 0.2)
			pres, vbat := drifting(r, 990+40*r.Float64(), 0.03), drifting(r, 3.3+0.7*r.Float64(), 0.00001)
			lat, lon := 48+r.Float64(), 11+r.Float64()
			all = append(all, feed{fmt.Sprintf("site/1/dev/%d/telemetry", i), i, []int{consumer}, lab.RandomBelow(r, every), every, func(seq int, now time.Time) []byte {
				return fmt.Appendf(nil, `{"id":"dev-%04d","ts":%d,"seq":%d,"temp":%.2f,"hum":%.1f,"pres":%.2f,"vbat":%.3f,"rssi":%d,"lat":%.5f,"lon":%.5f}`,
					i, now.UnixMilli(), seq, temp(), hum(), pres(), vbat(), -60-r.IntN(20), lat, lon)
			}})
		}
		return all
	}
}

// commandsAndStatus sends the same command to 200 units in one burst per second. Each unit reports the same
// status once per second, at a random phase.
func commandsAndStatus(r *rand.Rand) (all []feed) {
	always := func(body string) func(int, time.Time) []byte {
		return func(int, time.Time) []byte { return []byte(body) }
	}
	for i := range 200 {
		all = append(all,
			feed{fmt.Sprintf("unit/%d/cmd", i), producer, []int{i}, 300 * time.Millisecond, time.Second, always(`{"cmd":"keepalive","grp":"main"}`)},
			feed{fmt.Sprintf("unit/%d/status", i), i, []int{consumer}, lab.RandomBelow(r, time.Second), time.Second, always(`{"st":"ok","mode":"auto","e":0}`)})
	}
	return all
}

// mixedTopics generates 50 topics, each with 20 of 200 clients as subscribers. Rates (0.2 to 5 messages per
// second) and sizes (50 to 2,000 bytes) are log-uniform. Every message has new values.
func mixedTopics(r *rand.Rand) (all []feed) {
	between := func(least, most float64) float64 { return least * math.Pow(most/least, r.Float64()) }
	subjects := []string{"price", "alarm", "state", "log", "pos"}
	keys := []string{"temperature", "pressure", "status", "message", "position", "operator", "batch"}
	values := []func() string{
		func() string { return fmt.Sprintf("%.3f", 200*r.Float64()) },
		func() string { return []string{`"OK"`, `"WARN"`, `"IDLE"`, `"RUNNING"`}[r.IntN(4)] },
		func() string { return fmt.Sprintf("[%d,%d,%d]", r.IntN(1000), r.IntN(1000), r.IntN(10)) },
		func() string { return fmt.Sprint(r.IntN(2) == 0) },
	}
	for i := range 50 {
		every, size := time.Duration(float64(time.Second)/between(0.2, 5)), int(between(50, 2000))
		topic := fmt.Sprintf("fab/%d/%s/%d", i%7, subjects[i%len(subjects)], i)
		all = append(all, feed{topic, producer, r.Perm(200)[:20], lab.RandomBelow(r, every), every, func(seq int, now time.Time) []byte {
			b := fmt.Appendf(nil, `{"seq":%d,"ts":%d`, seq+1, now.UnixMilli())
			for k := 0; len(b) < size; k++ {
				b = fmt.Appendf(b, `,"%s%d":%s`, keys[k%len(keys)], k, values[k%len(values)]())
			}
			return append(b, '}')
		}})
	}
	return all
}
