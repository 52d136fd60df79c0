package replay

import (
	"path/filepath"
	"testing"
	"time"

	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/pcap/pcaptest"
)

// TestWithoutParsers checks that the codec keeps at least half of its advantage over zstd when it
// cannot find the boundaries of messages.
func TestWithoutParsers(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	withoutParsers(t, captures(t))
}

// TestWithoutParsersLive checks the same with captures of real brokers.
func TestWithoutParsersLive(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	pcaptest.Others(t)
	for _, protocol := range []string{"mqtt-fanoutskew", "mqtt-telemetry", "mqtt-mixed", "nats", "redis", "amqp"} {
		withoutParsers(t, pcaptest.Present(t, "live/"+protocol+"-*.pcap"))
	}
}

func withoutParsers(t *testing.T, names []string) {
	for _, name := range names {
		switch filepath.Base(name) {
		case "odd.pcap": // This has no messages.
			continue
		case "telemetry-40-ws.pcap.gz": // Without a parser, masked data looks like noise.
			continue
		}
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			cfg := config(5 * time.Millisecond)
			cfg.Lane.Quiet, cfg.Lane.AckWait = 0, 0 // Zero selects the defaults.
			cfg.Overhead = 45
			cfg.Compare = true
			with := replayFile(t, name, cfg)
			cfg.Compare = false
			cfg.Lane.Registry = builtin.Registry()
			for _, port := range cfg.Lane.Registry.ServerPorts() {
				if err := cfg.Lane.Registry.Bind(parsers.Binding{Name: "opaque", Port: port}); err != nil {
					t.Fatal(err)
				}
			}
			without := replayFile(t, name, cfg)
			if n := without.Directions.Up.Messages + without.Directions.Down.Messages; n != 0 {
				t.Fatalf("%d messages were told apart", n)
			}
			zstd := with.Compare[3].BytesWire
			on, off := int64(zstd-with.BytesWire), int64(zstd)-int64(without.BytesWire)
			t.Logf("%d bytes with parsers, %d without, zstd %d: %.2f kept", with.BytesWire, without.BytesWire, zstd, float64(off)/float64(on))
			if 2*off < on {
				t.Errorf("%d bytes saved beyond zstd, %d without parsers", on, off)
			}
		})
	}
}

// TestLoopback checks that packets with unfinished, offloaded checksums are compressed, and that their
// messages are counted.
func TestLoopback(t *testing.T) {
	pcaptest.Others(t)
	for name, messages := range map[string]uint64{"nats-spicy-simple.pcap": 4, "redis-zeek-django-cache.pcap": 316} {
		t.Run(name, func(t *testing.T) {
			p := replayFile(t, pcaptest.Outside(t, name), config(5*time.Millisecond))
			if got := p.Directions.Up.EventMessages + p.Directions.Down.EventMessages; got != messages || p.Verbatim != 0 || !p.Exact() {
				t.Errorf("%s: %d messages, %d packets verbatim, exact %v; expected %d messages", name, got, p.Verbatim, p.Exact(), messages)
			}
		})
	}
}
