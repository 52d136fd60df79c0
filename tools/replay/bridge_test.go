package replay

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/tools/replay/msglog"
)

// replayLog replays a message log.
func replayLog(t *testing.T, cfg Config, log string, rate float64) *Report {
	t.Helper()
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = r.Run(msglog.NewSynthesiser(msglog.NewReader(strings.NewReader(log), rate).Next))
	p := r.Report("log", err)
	if err != nil || !p.Exact() {
		t.Fatalf("error %v, difference %q", err, p.Difference)
	}
	return p
}

func TestBridgeBatchesForTheWindow(t *testing.T) {
	for window, batches := range map[time.Duration]uint64{0: 100, 5 * time.Millisecond: 100, 95 * time.Millisecond: 10} {
		cfg := config(window)
		cfg.Compare = true
		v := replayLog(t, cfg, strings.Repeat("plant/pump/state running at the normal speed\n", 100), 100).Compare[4]
		if v.CarrierPackets != 2*batches || v.BytesDown != 52*batches || v.BytesUp != v.Bytes+52*batches || v.Bytes < 40 || v.Bytes > 60+15*batches {
			t.Errorf("window %v: got %+v, want %d compressed batches", window, v, batches)
		}
	}
}

func TestBridgeSendsAllSegmentsOfAMessage(t *testing.T) {
	cfg := config(time.Millisecond)
	cfg.Compare = true
	noise := make([]byte, 4000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	v := replayLog(t, cfg, fmt.Sprintf(`{"topic":"a","hex":"%x"}`, noise), 1).Compare[4]
	if v.Bytes < 4000 || v.CarrierPackets != 3+2 {
		t.Errorf("got %+v, want 4000 bytes in three segments, and two ACKs", v)
	}
}

func TestBridgeOnCaptures(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	cfg := config(0)
	cfg.Compare = true
	for name, want := range map[string]uint64{
		"fanout-20-qos1":               2 * 40, // Each of 40 messages crosses once, and is acknowledged.
		"telemetry-40":                 2 * 320,
		"telemetry-40-ws":              0,
		"recorded/bulk":                0,
		"recorded/mqtt-tls-fanout-100": 0,
	} {
		var got uint64
		for _, v := range replayFile(t, filepath.Join("..", "..", "testdata", name+".pcap.gz"), cfg).Compare[4:] {
			got = v.CarrierPackets
		}
		if got != want {
			t.Errorf("%s: the bridge sends %d packets, want %d", name, got, want)
		}
	}
}

func TestBridgeForgetsFanOuts(t *testing.T) {
	b, err := newBridge(new(config(0)), 0)
	if err != nil {
		t.Fatal(err)
	}
	first, second := new(bridgeFlow), new(bridgeFlow)
	for i := range maxFanOuts {
		b.isCopy(0, first, fmt.Append(nil, i))
	}
	if !b.isCopy(fanOutTime, second, []byte("0")) {
		t.Error("a message was forgotten at the bounds")
	}
	if b.isCopy(fanOutTime+1, second, []byte("0")) || len(b.fanOuts) != 1 {
		t.Errorf("%d messages are remembered past the bounds", len(b.fanOuts))
	}
}
