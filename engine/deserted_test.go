package engine

import (
	"testing"
	"time"

	"sheaf/tunnel"
)

func TestTunnelThatReturnsIsASignOfLife(t *testing.T) {
	lastFrame := time.Unix(100, 0)
	before, after := lastFrame.Add(-time.Minute), lastFrame.Add(time.Minute)
	for name, c := range map[string]struct {
		status tunnel.PeerStatus
		want   time.Time
	}{
		"up all the time": {tunnel.PeerStatus{Connected: true, Since: before}, lastFrame},
		"gone silent":     {tunnel.PeerStatus{Since: after}, lastFrame},
		"returned":        {tunnel.PeerStatus{Connected: true, Since: after}, after},
	} {
		if got := lastSignOfLife(&c.status, lastFrame); !got.Equal(c.want) {
			t.Errorf("%s: the site was last heard at %v, want %v", name, got, c.want)
		}
	}
}
