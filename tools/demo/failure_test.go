package main

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBrokenTunnelIsNamed(t *testing.T) {
	d := &demo{cfg: Config{Timeout: 200 * time.Millisecond}.withDefaults(), dir: t.TempDir()}
	defer d.close()
	if err := d.setUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.relay.Close()

	_, err := d.run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "the clients' gateway reports that the tunnel ") {
		t.Errorf("got %v", err)
	}
}

// Each further group of clients would wait for its own timeout.
func TestConnectStopsAtTheFirstFailure(t *testing.T) {
	var dials atomic.Int32
	refuse := func() (net.Conn, error) {
		dials.Add(1)
		return nil, errors.New("refused")
	}
	f := fleet{cfg: Config{}.withDefaults(), dialPublisher: refuse, dialSubscriber: refuse}

	err := f.connect(t.Context())
	if err == nil || strings.Count(err.Error(), "refused") != 1 || dials.Load() > 16 {
		t.Errorf("after %d dials: %v", dials.Load(), err)
	}
}

func TestSettleWaitsOnlyWhileMessagesArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fleet{cfg: Config{}.withDefaults(), subscribers: make([]*subscriber, 1)}
		f.published.Store(3)
		time.AfterFunc(14*time.Second, func() { f.delivered.Add(1) })

		began := time.Now()
		err := f.settle(t.Context())
		waited := time.Since(began).Round(time.Second)
		if err == nil || err.Error() != "2 deliveries are missing" || waited != 29*time.Second {
			t.Errorf("after %v: %v", waited, err)
		}

		ctx, end := context.WithCancelCause(t.Context())
		end(errAbandoned)
		if err := f.settle(ctx); err != errAbandoned {
			t.Errorf("an abandoned run: %v", err)
		}
	})
}

func TestSocketFitsWithAnyTemporaryDirectory(t *testing.T) {
	root := t.TempDir()
	for _, length := range []int{71, 72, 200} {
		parent := filepath.Join(root, strings.Repeat("d", max(length-len(root)-1, 1)))
		if err := os.MkdirAll(parent, 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("TMPDIR", parent)

		dir, err := makeDir()
		if err != nil {
			t.Fatal(err)
		}
		defer os.Remove(dir)
		if socket := (&demo{dir: dir}).socket(); len(socket) > 103 || (filepath.Dir(dir) == parent) != (len(parent) <= 71) {
			t.Errorf("with TMPDIR of %d bytes, the socket is %s", len(parent), socket)
		}
	}
}
