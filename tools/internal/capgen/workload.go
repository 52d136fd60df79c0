package capgen

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Workload names one kind of traffic.
type Workload string

const (
	// Fanout publishes one topic to every client.
	// All copies are identical, except for the packet identifier with QoS 1.
	Fanout Workload = "fanout"
	// FanoutSkew is like Fanout, but starts on established connections.
	// Each client has already received a random number of messages, so their packet identifiers differ.
	FanoutSkew Workload = "fanoutskew"
	// Telemetry has every client publish its own readings periodically, each with a random phase.
	Telemetry Workload = "telemetry"
	// Control has every client publish the same status, and receive the same command in a burst.
	// Each client uses its own topics.
	Control Workload = "control"
	// Mixed has topics of many rates and body sizes (50 to 2000 bytes), with
	// several subscribers each.
	Mixed Workload = "mixed"
	// Odd has a few packets of each kind that is valid but rare, malformed, or not pub-sub. Only the seed affects it.
	Odd Workload = "odd"
	// Flows sends packets round robin over a large number of flows. See [NewFlows].
	Flows Workload = "flows"
)

// Epoch is the wall-clock time of the start of every capture.
var Epoch = time.Unix(1790000000, 0).UTC()

// Limits of a Config.
const (
	MaxClients  = 50_000
	MaxMessages = 1_000_000_000
	MaxFlows    = 1 << 24
)

const maxPerHost = 1 << 15 // Client ports start at 32768.

// Config sets the size and the options of a workload. A zero field selects the workload's default.
type Config struct {
	Clients  int           // Clients is the number of connections, or of flows for Flows.
	Hosts    int           // Hosts is the number of client hosts. The default is one per client.
	Messages int           // Messages counts per publisher. It is the total for Mixed, and the rounds for Flows.
	Rate     float64       // Rate is in messages a second per publisher. For Mixed, it is that of the fastest topic.
	QoS      int           // QoS is 1, or -1 for QoS 0.
	RTT      time.Duration // RTT is the round-trip time between clients and broker. The default is 8 us.
	Seed     uint64        // Seed determines all random numbers.
	IPv6     bool

	// WebSocket carries MQTT over WebSocket, on port 9001. The odd and flows workloads do not support it.
	WebSocket bool
}

// A spec holds a workload's description, its defaults and the function that runs it.
type spec struct {
	about    string
	defaults Config
	run      func(cfg Config, emit emitFunc) error
}

// An emitFunc receives a packet, which is borrowed until the call returns.
type emitFunc func(t time.Duration, packet []byte) error

var specs = map[Workload]spec{
	Fanout: {
		"one topic to every client, 20 messages a second",
		Config{Clients: 100, Messages: 15, Rate: 20, QoS: -1},
		simulated(fanout),
	},
	FanoutSkew: {
		"the same in mid-life, packet identifiers differ per client",
		Config{Clients: 20, Messages: 40, Rate: 20, QoS: 1},
		simulated(fanoutSkew),
	},
	Telemetry: {
		"every client publishes a reading every 2 seconds",
		Config{Clients: 40, Messages: 10, Rate: 0.5, QoS: 1},
		simulated(telemetry),
	},
	Control: {
		"a status from and a command to every client each second",
		Config{Clients: 50, Messages: 10, Rate: 1, QoS: -1},
		simulated(control),
	},
	Mixed: {
		"topics of many rates and sizes, several subscribers each",
		Config{Clients: 20, Messages: 200, Rate: 5, QoS: -1},
		simulated(mixed),
	},
	Odd: {"what is rare, broken or not pub-sub", Config{Clients: 1, Messages: 1, Rate: 1, QoS: -1}, odd},
	Flows: {
		"round robin over very many flows from the middle of their life",
		Config{Clients: 1000, Messages: 10, Rate: 1, QoS: -1},
		runFlows,
	},
}

// Workloads returns the names of all workloads in alphabetical order.
func Workloads() []Workload {
	var names []Workload
	for w := range specs {
		names = append(names, w)
	}
	slices.Sort(names)
	return names
}

// About returns a one-line description of the workload, or "" if the workload is unknown.
func (w Workload) About() string { return specs[w].about }

// Generate passes the packets of a workload to emit in chronological order, with their times since Epoch.
// It stops at the first error that emit returns. Each packet is borrowed until emit returns.
func Generate(w Workload, cfg Config, emit func(t time.Duration, packet []byte) error) error {
	sp, cfg, err := prepare(w, cfg)
	if err != nil {
		return err
	}
	return sp.run(cfg, emit)
}

func prepare(w Workload, cfg Config) (spec, Config, error) {
	sp, ok := specs[w]
	if !ok {
		return spec{}, cfg, fmt.Errorf("capgen: unknown workload %q: want one of %s", w, workloadList())
	}
	def := sp.defaults
	if cfg.Clients == 0 {
		cfg.Clients = def.Clients
	}
	if cfg.Hosts == 0 {
		cfg.Hosts = cfg.Clients
	}
	if cfg.Messages == 0 {
		cfg.Messages = def.Messages
	}
	if cfg.Rate == 0 {
		cfg.Rate = def.Rate
	}
	if cfg.QoS == 0 {
		cfg.QoS = def.QoS
	}
	maxClients := MaxClients
	if w == Flows {
		maxClients = MaxFlows
	}
	switch {
	case cfg.Clients < 1 || cfg.Clients > maxClients:
		return sp, cfg, fmt.Errorf("capgen: %s: %d clients: want 1 to %d", w, cfg.Clients, maxClients)
	case cfg.Hosts < 1 || cfg.Hosts > cfg.Clients:
		return sp, cfg, fmt.Errorf("capgen: %s: %d client hosts: want 1 to the number of clients, %d",
			w, cfg.Hosts, cfg.Clients)
	case w != Flows && cfg.Clients > maxPerHost*cfg.Hosts:
		return sp, cfg, fmt.Errorf("capgen: %s: %d clients on %d hosts: want at most %d on each",
			w, cfg.Clients, cfg.Hosts, maxPerHost)
	case cfg.Messages < 1 || cfg.Messages > MaxMessages:
		return sp, cfg, fmt.Errorf("capgen: %s: %d messages: want 1 to %d", w, cfg.Messages, MaxMessages)
	case !(cfg.Rate >= 0.001 && cfg.Rate <= 1000):
		return sp, cfg, fmt.Errorf("capgen: %s: rate %v: want 0.001 to 1000 messages a second", w, cfg.Rate)
	case cfg.QoS != 1 && cfg.QoS != -1:
		return sp, cfg, fmt.Errorf("capgen: %s: QoS %d: want 1, or -1 for QoS 0", w, cfg.QoS)
	case cfg.WebSocket && (w == Odd || w == Flows):
		return sp, cfg, fmt.Errorf("capgen: %s: there is none over WebSocket", w)
	case cfg.RTT < 0 || cfg.RTT > 10*time.Second:
		return sp, cfg, fmt.Errorf("capgen: %s: round-trip time %v: want 0 to 10s", w, cfg.RTT)
	}
	return sp, cfg, nil
}

func workloadList() string {
	var names []string
	for _, w := range Workloads() {
		names = append(names, string(w))
	}
	return strings.Join(names, ", ")
}

// qos returns the QoS level as it appears in MQTT messages.
func (c *Config) qos() byte {
	if c.QoS > 0 {
		return 1
	}
	return 0
}

// period is the time between two messages of one publisher.
func (c *Config) period() time.Duration {
	return time.Duration(float64(time.Second) / c.Rate)
}
