package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/internal/lane"
	"sheaf/tunnel"
)

func TestHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, p := &Gateway{since: time.Now()}, &peer{lanes: [...]*lane.Lane{{}, {}}}
		for i, c := range []struct { // looks at 5, 10, 15 ... s
			connected bool
			packets   uint64
			want      time.Duration
		}{{true, 1, 1}, {true, 1, 1}, {true, 2, 10}, {true, 3, 15}, {false, 4, 15}} {
			time.Sleep(5 * time.Second)
			got := g.heard(p, tunnel.PeerStatus{Connected: c.connected, Since: g.since.Add(time.Second)}, tunnel.Usage{tunnel.Received: {Packets: c.packets}})
			if got.Sub(g.since) != c.want*time.Second {
				t.Errorf("look %d: at %v", i, got.Sub(g.since))
			}
		}
	})
}
