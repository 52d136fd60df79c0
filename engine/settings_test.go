package engine

import (
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
)

// awaitSite waits until the status of a site and that of its hub about it satisfy ok.
func awaitSite(t testing.TB, site, hub *site, ok func(p *status.Peer) bool) {
	t.Helper()
	for deadline := time.Now().Add(hangGuard); ; time.Sleep(10 * time.Millisecond) {
		own, theirs := site.g.Status().Peers[0], hub.g.Status().Peers[0]
		if theirs.Settings.State == status.SettingsCurrent && own.Up && theirs.Up && ok(&own) && ok(&theirs) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the site has %+v, and the hub %+v with %+v", own.Split, theirs.Split, theirs.Settings)
		}
	}
}

func TestHubTurnsSplitModeOnAndOff(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		hub := start(t, texts[1]+"[split]\n[sites]")
		clients := start(t, fmt.Sprintf("settings_from = 'broker'\nstate_file = %q\n%s", filepath.Join(t.TempDir(), "state"), texts[0]))
		awaitSite(t, clients, hub, func(*status.Peer) bool { return true })
		if s := clients.g.Status(); s.Peers[0].Split != nil || s.Estimated {
			t.Errorf("split mode is reported before it was on: %+v", s.Peers[0].Split)
		}
		lasting := dial(t, address)
		exchange := func() {
			t.Helper()
			_ = lasting.SetDeadline(time.Now().Add(hangGuard))
			_, _ = lasting.Write([]byte("x"))
			if _, err := io.ReadFull(lasting, make([]byte, 1)); err != nil {
				t.Fatalf("the connection in packet mode has failed: %v", err)
			}
		}
		exchange()
		for _, step := range []struct {
			keys      string
			heartbeat time.Duration // heartbeat is zero if split mode is off.
		}{{"", time.Minute}, {"heartbeat = '50s'", 50 * time.Second}, {"enabled = false", 0}, {"", time.Minute}} {
			cfg, err := config.Parse([]byte(texts[1] + "[split]\n[sites.split]\n" + step.keys))
			if err == nil {
				err = hub.g.Reload(cfg)
			}
			if err != nil {
				t.Fatal(err)
			}
			on := step.heartbeat > 0
			awaitSite(t, clients, hub, func(p *status.Peer) bool {
				return p.Split != nil && p.Split.Active == on && p.Split.Heartbeat == step.heartbeat
			})
			before := clients.g.Status().Peers[0].Split.Opened
			echoAndClose(t, address, []byte("hello"))
			if opened := clients.g.Status().Peers[0].Split.Opened - before; (opened > 0) != on {
				t.Errorf("%q: %d connections were split", step.keys, opened)
			}
			exchange()
		}
	})
}
