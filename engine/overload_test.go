package engine

import (
	"net"
	"strings"
	"testing"
	"time"
)

func TestFullHubSaysWhyAtBothEnds(t *testing.T) {
	texts, _ := userspaceTexts(t, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, "quic")
	hub := start(t, texts[1])
	hub.g.SetMemoryLimit(1 << 20)
	hub.g.memory.NewBudget().Admit() // Another site has the only place.
	for _, end := range []*site{start(t, texts[0]), hub} {
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			p := end.g.Status().Peers[0]
			if strings.Contains(p.Error, "the hub is at its memory limit; retry after 60 s") {
				break
			}
			if p.Connected || time.Since(began) > hangGuard {
				t.Fatalf("peer %s is %s: %s", p.Name, p.State, p.Error)
			}
		}
	}
}
