package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// expectedSizes holds the bytes per message of each recorded capture, with and without
// connection set-up. Replay is deterministic, so a larger figure is a regression.
var expectedSizes = map[string]struct{ total, steady float64 }{
	"fan-out to 10, QoS 0, 20 messages/s":                               {10.8, 10.4},
	"fan-out to 100, QoS 0":                                             {3.7, 2.5},
	"fan-out to 100, QoS 1":                                             {6.6, 4.6},
	"fan-out to 500, QoS 0":                                             {9.1, 3.0},
	"telemetry of 200 devices, QoS 1":                                   {92.4, 69.2},
	"commands to and status of 200 units":                               {24.6, 16.9},
	"50 topics, 20 subscribers each, bodies to 2 kB":                    {12.7, 7.1},
	"fan-out to 100, QoS 1, distinct packet IDs":                        {4.1, 4.1},
	"NATS, fan-out to 100":                                              {4.4, 2.7},
	"the same, distinct subscription IDs":                               {4.7, 2.8},
	"Redis, fan-out to 100":                                             {3.7, 1.9},
	"RabbitMQ, fan-out to 100":                                          {5.0, 2.5},
	"one device, a message a second, QoS 1":                             {184, 171},
	"50 devices, 64 random bytes every 2 s, QoS 1":                      {157, 145},
	"fan-out to 20 over WebSocket, QoS 1 (simulated)":                   {22.4, 18.1},
	"telemetry of 40 devices over WebSocket, masked (simulated)":        {121, 105},
	"fan-out to 100 over TLS, not decrypted":                            {333, 156},
	"fan-out to 20 over TLS 1.3, decrypted":                             {145, 6.1},
	"fan-out to 20, QoS 1, over TLS 1.2, decrypted":                     {42.0, 10.2},
	"telemetry of 20 devices with certificates over TLS 1.3, decrypted": {708, 129},
	"NATS, fan-out to 20 over TLS 1.3, decrypted":                       {269, 6.9},
	"5 devices that connect over TLS 1.3 for each message, decrypted":   {1136, 1136},
	"a download of random bytes, per kB":                                {1041, 1041},
}

func TestRecordedSizes(t *testing.T) {
	all := runOnce(t).Sizes
	if len(all) != len(expectedSizes) {
		t.Fatalf("measured %d captures, want %d", len(all), len(expectedSizes))
	}
	limit := func(expected float64) float64 { return 1.03*expected + 0.05 } // The table is rounded.
	for i := range all {
		s := &all[i]
		if !s.Noise && s.Kept() < mustKeep {
			t.Errorf("%s: without parsers %.2f of the savings are left", s.Name, s.Kept())
		}
		if want := expectedSizes[s.Name]; s.Sheaf > limit(want.total) || s.Steady > limit(want.steady) {
			t.Errorf("%s: %.2f bytes per message and %.2f without set-up, want %+v", s.Name, s.Sheaf, s.Steady, want)
		}
	}
}

func TestPublish(t *testing.T) {
	name := filepath.Join(t.TempDir(), "benchmarks.md")
	if err := os.WriteFile(name, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		publishSizes(name, []Size{{Name: "new", Plain: 240.4, Zstd3: 99.96, Zstd19: 50, Sheaf: 1.04, Steady: 0.96}}),
		publishFeeds(name, []Feed{{Name: "ais", Plain: 140, Bridge: 44.3, Bodies: 16, Link: []float64{40, 33, 23, 19, 18, 17}, Speed: 2.5}}),
	); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"captures.csv": "\nnew,240,100,50.0,1.0,1.0,",
		"feeds.csv":    "\nais,140,44.3,40.0,3.5,16.0,33.0,23.0,19.0,18.0,17.0,2.5,",
	} {
		if got, err := os.ReadFile(filepath.Join(filepath.Dir(name), "data", file)); !strings.Contains(string(got), want) {
			t.Errorf("%s lacks %q: %v\n%s", file, want, err, got)
		}
	}
}
