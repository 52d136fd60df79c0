//go:build linux

package vhostuser

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	_ "sheaf/internal/testbed/testenv"
	"sheaf/netstack/link"
	"sheaf/netstack/vhostuser/vhosttest"
)

// A logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// The log names the cause of each event, and is rate-limited.
func TestLog(t *testing.T) {
	noLeaks(t)
	log := &logBuffer{}
	path := filepath.Join(t.TempDir(), "s")
	n, err := OpenNIC(NICConfig{Path: path, MTU: testMTU, Log: slog.New(slog.NewTextHandler(log, nil))})
	must(t, err)
	defer n.Close()
	f, err := vhosttest.Dial(path)
	must(t, err)
	defer f.Close()
	must(t, f.Negotiate(0, ^uint64(0)))
	for range 100 * logBurst {
		must(t, f.Send(vhosttest.NetSetMTU, vhosttest.U64(testMTU+1)))
	}
	_, err = f.Get(vhosttest.GetFeatures)
	must(t, err)
	const want = "NET_SET_MTU: MTU 1401 exceeds 1400"
	if n := strings.Count(log.String(), want); n < 1 || n > 10*logBurst {
		t.Errorf("%q is in the log %d times:\n%.500s", want, n, log)
	}
}

// A statusRecorder records the Backend's status after each event, which is when another goroutine can read it.
type statusRecorder struct {
	backend *Backend
	seen    []link.Status
}

func (r *statusRecorder) up(up bool) {
	r.backend.up(up)
	r.seen = append(r.seen, r.backend.Status())
}

func (r *statusRecorder) fault(err error) {
	r.backend.fault(err)
	r.seen = append(r.seen, r.backend.Status())
}

// A device that a guest error has stopped is never shown as down without that error.
func TestDownWithItsFault(t *testing.T) {
	r := newRig(t)
	r.nic.backend.up(true)
	events := &statusRecorder{backend: r.nic.backend}
	newSession((*nicDevice)(newNIC()), events).failDevice(errors.New("a bad index"))
	if s := events.seen[0]; s.Up || s.Fault != "the guest: a bad index" {
		t.Errorf("the first status after the error is %+v", s)
	}
}
