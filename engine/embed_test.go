package engine

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"sheaf/internal/testbed/logtest"
)

// A countingPort has no packets, and counts how often it is closed.
type countingPort struct {
	sink
	closes atomic.Int32
	// isRead and isClosed are closed by the first Read and the first Close.
	isRead, isClosed chan struct{}
	firstRead        sync.Once
}

func newCountingPort() *countingPort {
	return &countingPort{isRead: make(chan struct{}), isClosed: make(chan struct{})}
}

func (p *countingPort) Read([][]byte, []int) (int, error) {
	p.firstRead.Do(func() { close(p.isRead) })
	<-p.isClosed
	return 0, os.ErrClosed
}

func (p *countingPort) Close() error {
	if p.closes.Add(1) == 1 {
		close(p.isClosed)
	}
	return nil
}

// lonelyHub returns the configuration of a hub without sites.
func lonelyHub(t testing.TB) *Config {
	cfg := &Config{Key: filepath.Join(t.TempDir(), "key"), Listen: "127.0.0.1:0", Control: "off", Terminate: &Terminate{}}
	cfg.Terminate.Prefixes = Prefixes{{Prefix: prefixList("10.2.0.10/32")[0]}}
	newKey(t, cfg.Key)
	return cfg
}

func TestNilLoggerIsTheDefaultOne(t *testing.T) {
	var logs logtest.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(logs.Logger())
	for name, create := range map[string]func() (*Gateway, error){
		"New":   func() (*Gateway, error) { return New(lonelyHub(t), nil) },
		"NewOn": func() (*Gateway, error) { return NewOn(lonelyHub(t), nil, nil, nil) },
	} {
		before := logs.Count("draining")
		g, err := create()
		must(t, err)
		must(t, errors.Join(g.SetDraining(true), g.Close()))
		if logs.Count("draining") == before {
			t.Errorf("%s does not log to the default logger", name)
		}
	}
}

func TestPortIsClosedOnceIfSetUpFails(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		for name, spoil := range map[string]func(*Config){
			"bad configuration": func(c *Config) { c.Key = "" },
			"missing key":       func(c *Config) { c.Key += ".missing" },
			"address in use":    func(c *Config) { c.Listen = echoServer(t).String() },
		} {
			cfg, port := lonelyHub(t), newCountingPort()
			spoil(cfg)
			if _, err := NewOn(cfg, slog.New(slog.DiscardHandler), port, t.network); err == nil || port.closes.Load() != 1 {
				t.Errorf("%s: the port is closed %d times, and the error is %v", name, port.closes.Load(), err)
			}
		}
	})
}

func TestOrdersOfRunAndClose(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		// Each script has the calls in order. "start" calls Run in the background, and "await" waits for its result.
		for script, want := range map[string]string{
			"close":                    "",
			"close close":              "",
			"start cancel await close": "",
			"start close await":        "Close was called during Run",
			"start run cancel await":   "Run was called twice",
			"start cancel await run":   "Run was called twice",
			"close run":                "Run was called after Close",
		} {
			port := newCountingPort()
			g, err := NewOn(lonelyHub(t), slog.New(slog.DiscardHandler), port, t.network)
			must(t, err)
			ctx, cancel := context.WithCancel(t.Context())
			result := make(chan error, 1)
			for call := range strings.FieldsSeq(script) {
				switch call {
				case "start":
					go func() { result <- g.Run(ctx) }()
					<-port.isRead
				case "cancel":
					cancel()
				case "await":
					err = errors.Join(err, <-result)
				case "run":
					err = errors.Join(err, g.Run(t.Context()))
				case "close":
					must(t, g.Close())
				}
			}
			cancel()
			must(t, g.Close())
			isExpected := want == "" && err == nil || want != "" && errors.Is(err, os.ErrClosed) && strings.Contains(err.Error(), want)
			if !isExpected || port.closes.Load() != 1 {
				t.Errorf("%s: the port is closed %d times, and the error is %v; want %q", script, port.closes.Load(), err, want)
			}
		}
	})
}
