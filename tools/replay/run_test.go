package replay

import (
	"bytes"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/keylog"
	"sheaf/pcap"
	"sheaf/tools/replay/parallel"
)

// A batchedSource opts in to parallel models, as the command's input does.
type batchedSource struct{ Source }

func (batchedSource) Batch() *parallel.Batch { return new(parallel.Batch) }

// watchedSecrets notes whether a goroutine other than the test's has asked for keys.
type watchedSecrets struct {
	seal.Source
	isShared atomic.Bool
}

func (w *watchedSecrets) Secrets(random *[seal.RandomLen]byte) seal.Secrets {
	if !bytes.Contains(debug.Stack(), []byte("testing.tRunner")) {
		w.isShared.Store(true)
	}
	return w.Source.Secrets(random)
}

// replayWindows returns the results of split mode for a capture, and whether a callback ran on another goroutine.
func replayWindows(t *testing.T, name string, maxFlows int, isBatched bool) (results []SplitReport, isShared bool) {
	t.Helper()
	file, err := os.ReadFile("../../testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	capture, err := pcap.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	store := keylog.NewStore(0)
	defer store.Close()
	capture.KeyLog(store.Add)

	secrets := &watchedSecrets{Source: store}
	cfg := splitConfig(5*time.Millisecond, time.Second)
	cfg.Secrets = secrets
	cfg.MaxFlows = maxFlows
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	var in Source = capture
	if isBatched {
		in = batchedSource{capture}
	}
	if _, _, err := r.Run(in); err != nil {
		t.Fatal(err)
	}
	return r.Report(name, nil).Split, secrets.isShared.Load()
}

const reconnectsWithKeys = "recorded/mqtt-tls13-reconnect-5.pcapng.gz"

func TestBatchChangesNoResult(t *testing.T) {
	for name, maxFlows := range map[string]int{"fanout-20-qos1.pcap.gz": 0, "odd.pcap": 0, reconnectsWithKeys: 20} {
		want, _ := replayWindows(t, name, maxFlows, false)
		if got, _ := replayWindows(t, name, maxFlows, true); len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestOnlyABatchMovesCallbacksToOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	for _, isBatched := range []bool{false, true} {
		if _, isShared := replayWindows(t, reconnectsWithKeys, 0, isBatched); isShared != isBatched {
			t.Errorf("with a batch: %v; a callback on another goroutine: %v", isBatched, isShared)
		}
	}
}
