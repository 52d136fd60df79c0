package view

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestPeersClock(t *testing.T) {
	for offset, want := range map[time.Duration]string{time.Second: "agrees", -time.Second: "agrees", time.Second + 1: "ahead", -time.Second - 1: "behind"} {
		var b strings.Builder
		WriteAbout(&b, &status.About{ClockOffset: offset})
		if !strings.Contains(b.String(), want) {
			t.Errorf("with a clock offset of %v, the output is %q, want %q in it", offset, &b, want)
		}
	}
}

// Status has a row for each guest, and what is wrong with it.
func TestStatusOfGuests(t *testing.T) {
	var b bytes.Buffer
	s := clitest.GuestsStatus()
	WriteStatus(&b, s, nil, optionsWithTopics(0))
	clitest.Golden(t, "guests.golden", b.String())
	b.Reset()
	writeGuests(&b, &engine.Status{Guests: &status.Guests{Networks: s.Guests.Networks}}, s.Since, optionsWithTopics(0))
	writeGuests(&b, &engine.Status{}, s.Since, optionsWithTopics(0))
	if b.String() != "  no VM ports in 10.1.0.0/24\n" {
		t.Errorf("got %q", b.String())
	}
}

// sampleStatus is a status with a bit of everything, after so many seconds.
func sampleStatus(seconds uint64) *engine.Status {
	since := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	n := seconds
	const overhead = 144.0 / 92 // This is the share of the link's bytes that a byte of a sent topic causes.
	return &engine.Status{
		Fingerprint: "T1R4SAM-QG65WJ9-F9JRTQR-25KW9N5-N6M8CZ4-Z7T9S9S-0ESR6GA-2PQ1XAH",
		Device:      "sheaf0",
		Since:       since,
		Uptime:      time.Duration(seconds) * time.Second,
		Unroutable:  3,
		Losses:      status.DeviceLosses{Malformed: 1, Unsplit: 2, Untaken: 4},
		Joined:      5,
		Stack: &netstack.StackStats{
			Stray: 6, Dropped: 7, Forward: netstack.EndStats{Active: 1, Opened: 2, Refused: 3, Failed: 4}, Terminal: netstack.EndStats{Failed: 1, Evicted: 8},
		},
		Secrets: &status.Secrets{
			Servers: []string{"10.2.0.10:8883", "10.2.0.10:4222"}, Connections: 40, Asked: 38, Known: 39, Evicted: 1, Lines: 205, Bad: 2,
			KeyLogs: []status.KeyLog{
				{Path: "/run/sheaf/keys", Bytes: 41_234, Grew: since.Add(time.Duration(seconds-3) * time.Second)},
				{Path: "/tmp/keys\x07", Fault: "others may read it\nchmod 600"},
			},
		},
		Link: status.LinkTotal{Sent: 145*n + 2456, Received: 65*n + 1200},
		Month: &status.Month{
			Tariff: bill.Tariff{Currency: "EUR", PerGB: 4, Budget: 500e6}, Fault: "not saved: no space left on device",
			MonthCost: status.MonthCost{Name: "2026-03", Cost: bill.Cost{Bytes: 61e6}}, Previous: status.MonthCost{Name: "2026-02", Cost: bill.Cost{Bytes: 510e6}},
		},
		Faults: []string{"the device is down", "route 10.2.0.0/24 is missing"},
		Peers: []status.Peer{
			{
				Name: "plant-7", Up: true, Loss: 0.012, Carrier: "quic", Remote: "198.51.100.7:4747", RTT: 41_240 * time.Microsecond,
				Since: since.Add(90 * time.Second), Error: "dial quic: no answer\ndial tls: refused",
				Allowed: []string{"10.1.0.0/16", "fd00:1::/64"}, Refused: 1, Refusals: status.Refusals{Source: 1},
				Sent: status.Traffic{Packets: 20 * n, Bytes: 4000 * n, Frames: n, BytesFrames: 100 * n, BytesWire: 145 * n,
					Link: status.LinkBytes{Frames: 100 * n, Headers: 30 * n, Handshakes: n, Keepalives: 2 * n, Acknowledgements: 8 * n, Retransmissions: 4 * n}},
				Received: status.Traffic{Packets: 10 * n, Bytes: 600 * n, Frames: n, BytesFrames: 20 * n, BytesWire: 65 * n,
					Link: status.LinkBytes{Frames: 20 * n, Headers: 45 * n}},
				Devices: []status.Device{{Address: netip.MustParseAddr("10.1.0.7"), Packets: 30 * n, Bytes: 4600 * n, BytesSent: 4000 * n, BytesReceived: 600 * n}},
				Advice: []status.Advice{{
					Setting: "split", BytesLink: 750_000, Period: time.Hour,
					Text:     "Split mode would save an estimated 41% of the link's bytes. Connected clients must connect again to use it.",
					Commands: &[]status.Command{{On: "the peer", Line: "sudo sheaf set --local split.enabled=true"}, {Line: "sudo sheaf set --local split.enabled=true --reconnect"}},
				}},
				Datagrams: status.Datagrams{Sent: 7000, Repeated: 5, Losses: 2},
				Lanes: []status.Lane{
					{
						Class: "messages", Up: true, Epochs: 2, Ended: "no progress for 2s", Dropped: 1200, Verbatim: 7, Contexts: 40,
						Packets: 2000, Waits: 2000, Waited: 3400 * time.Millisecond, Longest: 31 * time.Millisecond,
						Flushes: map[string]uint64{"window": 5, "complete": 7000, "quiet": 0},
						Hits:    map[string]uint64{"event": 7100, "content": 2},
						Where: map[string]status.WhereTotal{
							"frames":  {BytesOut: 8 * float64(n)},
							"headers": {BytesIn: 1000 * n, BytesOut: 2 * float64(n)},
							"bodies":  {BytesIn: 3000 * n, BytesOut: 90 * float64(n)},
						},
						TLS: status.TLS{
							Connections: 38, Records: 20 * n, Bytes: 2900 * n,
							Carried: map[string]uint64{"no secrets": 12, "cipher suite": 0, "secrets do not fit": 0, "server not named": 30},
						},
						Events: []status.Event{
							{Protocol: "mqtt", Message: "PUBLISH", Event: "plant/4/alarms", Messages: 19 * n, BytesIn: 3000 * n, BytesOut: 9.5 * float64(n), BytesLink: 9.5 * float64(n) * overhead},
							{Protocol: "mqtt", Message: "PUBLISH", Event: "a/\x1b[2J\xff\n" + strings.Repeat("long", 20) + "/end", Messages: 12, BytesIn: 1500, BytesOut: 700, BytesLink: 700 * overhead},
							{Protocol: "mqtt", Message: "PINGRESP", Messages: 4, BytesIn: 216, BytesOut: 10, BytesLink: 10 * overhead},
							{Protocol: "nats", Message: "MSG", Event: "orders.eu", Messages: 1, BytesIn: 99, BytesOut: 40, BytesLink: 40 * overhead},
						},
						ReceivedEvents: []status.Event{
							{Protocol: "mqtt", Message: "PUBLISH", Event: "plant/7/\x1b[2Jstate", Messages: n, BytesIn: 100 * n, BytesOut: 5 * float64(n), BytesLink: 55 * float64(n)},
						},
					},
					{
						Class: "bulk", Epochs: 1, Flushes: map[string]uint64{"complete": 50, "full": 3},
						Where: map[string]status.WhereTotal{"verbatim": {BytesIn: 60, BytesOut: 60}},
						TLS: status.TLS{
							Carried: map[string]uint64{"no secrets": 0, "cipher suite": n},
							Suites:  map[string]uint64{"TLS_RSA_WITH_AES_128_CBC_SHA": 2, "0x1306": 1},
						},
						Events: []status.Event{
							{Protocol: "opaque", Messages: 3 * n, BytesIn: 2000 * n, BytesOut: 1900 * float64(n), BytesLink: 1900 * float64(n) * overhead},
							{Protocol: "tls", Encrypted: true, Message: "application_data", Messages: n, BytesIn: 300 * n, BytesOut: 290 * float64(n), BytesLink: 290 * float64(n) * overhead},
						},
					},
				},
			},
			{Name: "vessel\x07", Error: "no answer", NextAttempt: since.Add(7350 * time.Second), Sent: status.Traffic{BytesWire: 2456, Link: status.LinkBytes{Handshakes: 2456}},
				Lanes: []status.Lane{{Class: "messages"}, {Class: "bulk"}}},
		},
	}
}

// TestGoldenStatus holds how a status looks, once and while it is watched.
func TestGoldenStatus(t *testing.T) {
	var out bytes.Buffer
	WriteStatus(&out, sampleStatus(7320), nil, optionsWithTopics(2))
	clitest.Golden(t, "status.golden", out.String())
	out.Reset()
	WriteStatus(&out, sampleStatus(7322), sampleStatus(7320), optionsWithTopics(0))
	clitest.Golden(t, "status-watch.golden", out.String())
}

// TestStatusOfStates holds what is said of peers by their connection and lanes.
func TestStatusOfStates(t *testing.T) {
	lanes := []status.Lane{{Class: "messages", Fault: "x"}, {Class: "bulk", Up: true}}
	for _, test := range []struct {
		peer      status.Peer
		row, line string
	}{
		{status.Peer{Name: "p", Connected: true, Up: true, Error: "e"}, "p state up ", "last disconnect: e"},
		{status.Peer{Name: "p", Connected: true, Error: "messages lane: versions 2 to 2 here, 1 to 1 there"}, "p state fault ", "reason messages lane: versions 2 to 2 here, 1 to 1 there"},
		{status.Peer{Name: "p", Error: "e"}, "p state down ", "reason e"},
	} {
		test.peer.Lanes = lanes
		var out bytes.Buffer
		WriteStatus(&out, &engine.Status{Peers: []status.Peer{test.peer}}, nil, optionsWithTopics(0))
		if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, test.row) || !strings.Contains(text, test.line) {
			t.Errorf("%q and %q are not both in\n%s", test.row, test.line, &out)
		}
	}
}

// TestOddStatus looks at what is not usual: nothing yet, counters that went back,
// peers that came.
func TestOddStatus(t *testing.T) {
	for name, test := range map[string]struct{ now, before *engine.Status }{
		"empty":    {&engine.Status{}, nil},
		"new peer": {sampleStatus(60), &engine.Status{}},
		"back":     {sampleStatus(60), sampleStatus(61)},
		"at once":  {sampleStatus(60), sampleStatus(60)},
	} {
		var out bytes.Buffer
		WriteStatus(&out, test.now, test.before, optionsWithTopics(10))
		if s := out.String(); strings.ContainsAny(s, "\x1b\x07") || strings.Contains(s, "NaN") || strings.Contains(s, "Inf") {
			t.Errorf("%s: want no control character, NaN or Inf in the status:\n%s", name, s)
		}
	}
}
