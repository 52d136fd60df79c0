package engine

import (
	"net"
	"strings"
	"testing"
	"time"

	"sheaf/netstack"
)

func TestFullHubSaysWhyAtBothEnds(t *testing.T) {
	texts, _ := userspaceTexts(t, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, "quic")
	hub := start(t, texts[1])
	hub.g.SetMemoryLimit(512 << 10)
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

func TestConnectionMemoryFollowsTheProcess(t *testing.T) {
	const gib = 1 << 30
	for tables, want := range map[string][2]int64{
		"[split]": {netstack.DefaultMemory, 8 * gib},
		"[split]\n[memory]\nconnections = '1GiB'": {gib, gib},
	} {
		_, hub, _ := startSplitPair(t, echoServer(t), "quic", "[split]", tables)
		for i, process := range []int64{gib / 4, 8 * gib} {
			hub.g.SetMemoryLimit(process)
			if got := hub.g.Status().Stack.Memory.Limit; got > want[i] || got < want[i]-2<<20 {
				t.Errorf("%q: relayed connections get %d of %d bytes, want %d", tables, got, process, want[i])
			}
			// The stack has four fifths, and the streams have the rest. The peer takes less than 2 MiB.
			if got := hub.g.split.Stats().Memory.Limit / 4 * 5; got > want[i]+5 || got < want[i]-2<<20 {
				t.Errorf("%q: split connections get %d of %d bytes, want %d", tables, got, process, want[i])
			}
		}
	}
}
