package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/keylog"
	"sheaf/internal/base/linksize"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
	"sheaf/tools/replay"
)

// carrierOverhead is the number of bytes that the transport adds to each packet.
const carrierOverhead = 45

// A capture is an input of the size measurements.
type capture struct {
	name      string
	open      func() (io.ReadCloser, error)
	messages  int // messages is the divisor for the bytes. If it is 0, the messages are counted.
	delivered bool
	must, aim float64 // These are targets in bytes per message, or 0 for none.
	// noise is set if the messages are masked, encrypted or random, so that they cannot be compared without parsers.
	noise bool
}

// recorded returns the repository's captures in the order of the benchmark page's table. Package record
// describes their contents.
func recorded(dir string) []capture {
	simulated := filepath.Dir(dir)
	return []capture{
		{name: "fan-out to 10, QoS 0, 20 messages/s", open: file(dir, "mqtt-fanout-10")},
		{name: "fan-out to 100, QoS 0", open: file(dir, "mqtt-fanout-100")},
		{name: "fan-out to 100, QoS 1", open: file(dir, "mqtt-fanout-100-qos1")},
		{name: "fan-out to 500, QoS 0", open: file(dir, "mqtt-fanout-500")},
		{name: "telemetry of 200 devices, QoS 1", open: file(dir, "mqtt-telemetry-200-qos1")},
		{name: "commands to and status of 200 units", open: file(dir, "mqtt-control-200")},
		{name: "50 topics, 20 subscribers each, bodies to 2 kB", open: file(dir, "mqtt-mixed-50x20")},
		{
			name:      "fan-out to 100, QoS 1, distinct packet IDs",
			open:      file(dir, "mqtt-fanoutskew-100-qos1"),
			delivered: true,
		},
		{name: "NATS, fan-out to 100", open: file(dir, "nats-fanout-100")},
		{name: "the same, distinct subscription IDs", open: file(dir, "nats-fanoutskew-100")},
		{name: "Redis, fan-out to 100", open: file(dir, "redis-fanout-100")},
		{name: "RabbitMQ, fan-out to 100", open: file(dir, "amqp-fanout-100")},
		{name: "one device, a message a second, QoS 1", open: file(dir, "mqtt-single-qos1")},
		{name: "50 devices, 64 random bytes every 2 s, QoS 1", open: file(dir, "mqtt-noise-50-qos1"), noise: true},
		{
			name:      "fan-out to 20 over WebSocket, QoS 1 (simulated)",
			open:      file(simulated, "fanout-20-qos1-ws"),
			delivered: true,
		},
		{
			name:  "telemetry of 40 devices over WebSocket, masked (simulated)",
			open:  file(simulated, "telemetry-40-ws"),
			noise: true,
		},
		{
			name:     "fan-out to 100 over TLS, not decrypted",
			open:     file(dir, "mqtt-tls-fanout-100"),
			messages: 100 * 20,
			noise:    true,
		},
		{name: "fan-out to 20 over TLS 1.3, decrypted", open: opened(dir, "mqtt-tls13-fanout-20"), noise: true},
		{
			name:      "fan-out to 20, QoS 1, over TLS 1.2, decrypted",
			open:      opened(dir, "mqtt-tls12-fanout-20-qos1"),
			delivered: true,
			noise:     true,
		},
		{
			name:  "telemetry of 20 devices with certificates over TLS 1.3, decrypted",
			open:  opened(dir, "mqtt-mtls13-telemetry-20-qos1"),
			noise: true,
		},
		{name: "NATS, fan-out to 20 over TLS 1.3, decrypted", open: opened(dir, "nats-tls13-fanout-20"), noise: true},
		{
			name:  "5 devices that connect over TLS 1.3 for each message, decrypted",
			open:  opened(dir, "mqtt-tls13-reconnect-5"),
			noise: true,
		},
		{name: "a download of random bytes, per kB", open: file(dir, "bulk"), messages: 300, noise: true},
	}
}

// file returns a function that opens a capture in a directory.
func file(dir, name string) func() (io.ReadCloser, error) {
	return func() (io.ReadCloser, error) { return os.Open(filepath.Join(dir, name+".pcap.gz")) }
}

// opened is like file, for a capture that includes the secrets of its TLS connections.
func opened(dir, name string) func() (io.ReadCloser, error) {
	return func() (io.ReadCloser, error) { return os.Open(filepath.Join(dir, name+".pcapng.gz")) }
}

// realBrokers returns the captures of real brokers, if there are any.
func realBrokers(o options) []capture {
	if o.captures == "" {
		return nil
	}
	all := []capture{
		{name: "full/mqtt-fanout-10-qos0.pcap.gz", messages: 5990, must: 16, aim: 12},
		{name: "full/mqtt-fanout-100-qos0.pcap.gz", messages: 60000, must: 2.7, aim: 1.8},
		{name: "full/mqtt-fanout-100-qos1.pcap.gz", messages: 60000, must: 4.8, aim: 3.3},
		{name: "full/mqtt-fanout-500-qos0.pcap.gz", messages: 200000, must: 3.2, aim: 1.6},
		{name: "full/mqtt-telemetry-200-qos1.pcap.gz", messages: 4001, must: 115, aim: 75},
		{name: "full/mqtt-control-200.pcap.gz", messages: 12001, must: 36, aim: 22},
		{name: "full/mqtt-mixed-50x20.pcap.gz", messages: 57520, must: 12.5, aim: 8},
		{name: "live/mqtt-fanoutskew-100-qos1.pcap", delivered: true, must: 10, aim: 6},
		{name: "full/nats-fanout-100.pcap.gz", messages: 60000, must: 3.1, aim: 2},
		{name: "live/nats-fanoutskew-100.pcap", delivered: true, must: 6.5, aim: 4},
		{name: "full/redis-fanout-100.pcap.gz", messages: 60000, must: 2.3, aim: 1.6},
		{name: "full/amqp-fanout-100.pcap.gz", messages: 60000, must: 7, aim: 4},
		inTLS("mqtt-tls13-fanout-100-qos0", 9866, 41_940, 100*fullHandshake),
		inTLS("mqtt-tls13cc-fanout-20-qos0", 3200, 27_009, 20*fullHandshake),
		inTLS("mqtt-mtls13-telemetry-100-qos1", 748, 99_679, 100*mutualHandshake),
		inTLS("nats-tls13-fanout-50", 3715, 33_214, 50*fullHandshake),
		inTLS("mqtt-tls12-fanout-100-qos1", 7511, 40_737, 100*handshake12),
		inTLS("mqtt-tls12cc-fanout-20-qos0", 3220, 27_229, 20*handshake12),
	}
	var some []capture
	for _, c := range all {
		if o.short && c.messages > 50_000 {
			continue
		}
		path := filepath.Join(o.captures, filepath.FromSlash(c.name))
		c.open = func() (io.ReadCloser, error) { return os.Open(path) }
		c.name, _, _ = strings.Cut(filepath.Base(path), ".pcap")
		some = append(some, c)
	}
	return some
}

// These are the link bytes that a full handshake may take. Its random values, key shares, signatures and
// tickets cannot be compressed.
const (
	fullHandshake   = 2600 // This is TLS 1.3 with an ML-KEM key share.
	mutualHandshake = 3400 // This adds a client certificate.
	handshake12     = 800  // This is TLS 1.2.

	insideTLS = 1.15 // Messages in TLS may take this many times their bytes without TLS.
)

// inTLS describes a TLS capture that includes its secrets. plain is the link bytes of its content without
// TLS, and handshakes is the allowance for its handshakes.
func inTLS(name string, messages int, plain, handshakes float64) capture {
	return capture{
		name: "tls/" + name + ".pcapng.gz", messages: messages, noise: true,
		must: (insideTLS*plain + handshakes) / float64(messages),
	}
}

// A Size holds the link bytes per message. They cover both directions, and include connection set-up.
type Size struct {
	Name     string  `json:"name"`
	Packets  uint64  `json:"packets"`
	Messages int     `json:"messages"`
	Plain    float64 `json:"plain"`
	Headers  float64 `json:"header_compression"`
	Zstd3    float64 `json:"zstd_3"`
	Zstd19   float64 `json:"zstd_19"`
	Sheaf    float64 `json:"sheaf"`
	Steady   float64 `json:"steady"` // Steady excludes connection set-up, which ends at the first pause.
	Opaque   float64 `json:"opaque"` // Opaque is the result without parsers, which compares only the payloads' bytes.
	Noise    bool    `json:"noise,omitempty"`
	Must     float64 `json:"must,omitempty"`
	Aim      float64 `json:"aim,omitempty"`
}

func measureSizes(captures []capture) ([]Size, error) {
	var all []Size
	for i := range captures {
		s, err := sizeOf(&captures[i])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", captures[i].name, err)
		}
		all = append(all, s)
	}
	return all, nil
}

// Kept returns the fraction of sheaf's advantage over zstd -19 that remains without parsers.
func (s *Size) Kept() float64 { return (s.Zstd19 - s.Opaque) / (s.Zstd19 - s.Sheaf) }

// mustKeep is the target for Kept.
const mustKeep = 0.5

func sizeOf(c *capture) (Size, error) {
	s := Size{Name: c.name, Messages: c.messages, Must: c.must, Aim: c.aim, Noise: c.noise}
	report, err := replayed(c, builtin.Registry(), true)
	if err != nil {
		return s, err
	}
	if s.Messages == 0 {
		s.Messages = publishes(report, c.delivered)
	}
	if s.Messages == 0 {
		return s, fmt.Errorf("no message in %d packets", report.Packets)
	}
	s.Packets = report.Packets
	each := func(n uint64) float64 { return float64(n) / float64(s.Messages) }
	s.Sheaf = each(report.BytesWire)
	before, err := setUp(c)
	if err != nil {
		return s, fmt.Errorf("up to the pause: %w", err)
	}
	s.Steady = each(report.BytesWire - before)
	for _, v := range report.Compare {
		switch v.Name {
		case "plain":
			s.Plain = each(v.BytesWire)
		case "header-compression":
			s.Headers = each(v.BytesWire)
		case "zstd-3":
			s.Zstd3 = each(v.BytesWire)
		case "zstd-19":
			s.Zstd19 = each(v.BytesWire)
		}
	}
	if report, err = replayed(c, parsers.NewRegistry(), false); err != nil {
		return s, fmt.Errorf("without parsers: %w", err)
	}
	s.Opaque = each(report.BytesWire)
	return s, nil
}

// newReplay returns a replay with the settings for measuring sizes. It uses the parsers in reg, and any
// TLS secrets in the capture.
func newReplay(in *pcap.Reader, reg *parsers.Registry, compare bool) (*replay.Replay, error) {
	secrets := keylog.NewStore(0)
	in.KeyLog(secrets.Add)
	return replay.New(replay.Config{
		Secrets:  secrets,
		Lane:     aggregate.Config{Window: window, Registry: reg},
		Overhead: carrierOverhead,
		Compare:  compare,
	})
}

// replayed replays a capture with the parsers in reg.
func replayed(c *capture, reg *parsers.Registry, compare bool) (*replay.Report, error) {
	f, err := c.open()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in, err := pcap.NewReader(f)
	if err != nil {
		return nil, err
	}
	r, err := newReplay(in, reg, compare)
	if err != nil {
		return nil, err
	}
	if _, _, err := r.Run(in); err != nil {
		return nil, err
	}
	report := r.Report(c.name, nil)
	if !report.Exact() {
		return nil, fmt.Errorf("%d of %d packets came out different: %s",
			report.Mismatched, report.Packets, report.Difference)
	}
	return report, nil
}

// pause is the gap without packets that separates connection set-up from the messages, in all captures
// that have both.
const pause = 900 * time.Millisecond

// setUp returns the link bytes before a capture's first pause, or 0 if it has none.
func setUp(c *capture) (uint64, error) {
	f, err := c.open()
	if err != nil {
		return 0, err
	}
	defer f.Close()
	in, err := pcap.NewReader(f)
	if err != nil {
		return 0, err
	}
	r, err := newReplay(in, builtin.Registry(), false)
	if err != nil {
		return 0, err
	}
	var clock pcap.Clock
	var last time.Duration
	for n := 0; ; n++ {
		p, err := in.Next()
		if errors.Is(err, io.EOF) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		if p.Skip != pcap.SkipNone {
			continue
		}
		at := clock.At(p.Time)
		if n > 0 && at-last > pause {
			break
		}
		last = at
		if err := r.Add(at, p.Data); err != nil {
			return 0, err
		}
	}
	if err := r.Finish(); err != nil {
		return 0, err
	}
	return r.Report(c.name, nil).BytesWire, nil
}

// events lists each protocol's name for a message that has a topic.
var events = []string{"PUBLISH", "MSG", "message", "basic.deliver"}

// publishes counts those messages in a report. With delivered, it counts only those to subscribers.
func publishes(r *replay.Report, delivered bool) int {
	n := uint64(0)
	for i := range r.Rows {
		if row := &r.Rows[i]; slices.Contains(events, row.Name) && (!delivered || row.Direction == replay.Down) {
			n += row.Messages
		}
	}
	return int(n)
}

// sizeTable returns the table of sizes. Its first columns are those of the benchmark page.
func sizeTable(of string, all []Size) *table {
	t := &table{
		title: fmt.Sprintf(
			"sizes of %s: bytes on the wire for a message, window %v, transport overhead %d B per packet of up to %d B",
			of, window, carrierOverhead, linksize.UDPPayload),
		heading: []string{
			"capture", "plain", "zstd -3", "zstd -19", "sheaf", "set-up excluded",
			"messages", "headers", "zstd -19 / sheaf", "opaque", "kept", "must", "aim", "",
		},
		notes: []string{
			"both directions with connection set-up; set-up excluded: sheaf from the first pause of a second on;",
			"zstd: one stream each way, flushed at sheaf's frames, same transport;",
			"headers: a model of header compression alone; opaque: sheaf without parsers;",
			fmt.Sprintf("kept: the share of the advantage over zstd -19 that remains without parsers; "+
				"at least %.2g, except for masked, encrypted or random payloads",
				mustKeep),
		},
	}
	for i := range all {
		s := &all[i]
		must := ""
		aim := ""
		state := ""
		if s.Must > 0 {
			must = fmt.Sprintf("%.4g", s.Must)
			state = verdict(s.Sheaf <= s.Must)
		}
		if s.Aim > 0 {
			aim = fmt.Sprintf("%.4g", s.Aim)
			if s.Sheaf <= s.Aim {
				state = "aim reached"
			}
		}
		kept := "-"
		if !s.Noise {
			kept = fmt.Sprintf("%.2f", s.Kept())
		}
		row := append([]string{s.Name}, s.figures()...)
		t.add(append(row, grouped(s.Messages), figure(s.Headers),
			fmt.Sprintf("%.1f", s.Zstd19/s.Sheaf), figure(s.Opaque), kept, must, aim, state)...)
	}
	return t
}

// figures returns the values that the benchmark page shows for a size.
func (s *Size) figures() []string {
	return []string{figure(s.Plain), figure(s.Zstd3), figure(s.Zstd19), figure(s.Sheaf), figure(s.Steady)}
}

// figure formats a number of bytes, with one decimal if it is below 100.
func figure(v float64) string {
	if v < 99.95 {
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}
