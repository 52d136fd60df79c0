//go:build linux && !slim

package engine

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"sheaf/engine/fleet/replica"
	"sheaf/internal/base/carryover"
)

// A balancer may give the site's next process another replica, which knows none of the saved connections.
func TestSiteOfReplicasStopsInsteadOfSaving(t *testing.T) {
	for _, c := range []struct {
		name string
		// runs says for each period whether another replica runs in it.
		runs                  []bool
		reconnects, wantsSave bool
	}{
		{name: "a single hub", runs: []bool{false}, wantsSave: true},
		{name: "a replica has come", runs: []bool{true}},
		{name: "a site that has started since", runs: []bool{true}, reconnects: true},
		{name: "the replica has gone", runs: []bool{true, false}, wantsSave: true},
	} {
		runInMemory(t, c.name, func(t *memoryTest) {
			dir := t.TempDir()
			const enrol = "[enrol]\ndirectory = %q\nendpoint = '192.0.2.1:4747'\npool = '10.98.0.0/16'\nroutes = '10.2.0.10/32'"
			texts, _ := userspaceTexts(t, echoServer(t), "quic")
			hub := start(t, fmt.Sprintf("peers_dir = %q", t.TempDir())+texts[1]+fmt.Sprintf(enrol, dir))
			site := start(t, texts[0])
			waitUp(t, site, hub)

			var other sync.WaitGroup
			defer other.Wait()
			ctx, stopOther := context.WithCancel(t.Context())
			defer stopOther()
			for _, runs := range c.runs {
				if runs {
					other.Go(func() { replica.NewMember(replica.Dir(dir), slog.New(slog.DiscardHandler)).Run(ctx) })
				} else {
					stopOther()
				}
				time.Sleep(time.Minute)
			}
			if c.reconnects {
				site.stop()
				site.resume(t, site.g.cfg, nil)
				waitUp(t, site, hub)
				time.Sleep(time.Second)
			}

			hasSaved := false
			site.cancel(&carryover.Restart{Leave: func(h *carryover.Handover) error {
				hasSaved = true
				h.Close()
				return nil
			}})
			site.stop()
			if hasSaved != c.wantsSave {
				t.Errorf("the site has saved its state: %v, want %v", hasSaved, c.wantsSave)
			}
		})
	}
}
