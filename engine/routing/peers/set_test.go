package peers

import (
	"log/slog"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/lane"
	"sheaf/engine/lane/fairqueue"
	"sheaf/engine/limit"
	"sheaf/tunnel"
)

func TestRemovedPeerIsReleased(t *testing.T) {
	var memory limit.ProcessBudget
	memory.SetLimit(640 << 10) // This has room for one peer.
	log := slog.New(slog.DiscardHandler)
	s := NewSet(new(Registry), &memory, nil, log)
	newPeer := func(name string, link *tunnel.Peer) *Peer {
		p := &Peer{Name: name, Tunnel: link, Budget: memory.NewBudget()}
		for i := range p.Lanes {
			p.Lanes[i] = lane.New(lane.Config{Queue: fairqueue.New(1<<10, time.Hour)})
		}
		return p
	}
	key, err := tunnel.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	tables := []config.Peer{{Name: "a", Fingerprint: config.Fingerprints{tunnel.Fingerprint{1}.String()}}, {Name: "b", Fingerprint: config.Fingerprints{tunnel.Fingerprint{2}.String()}}}
	tun, err := tunnel.New(tunnel.Config{Key: key, Listen: "127.0.0.1:0", Peers: config.TunnelPeers(tables), Registry: s.ForTunnel(newPeer), Logger: log, Paused: true})
	if err != nil {
		t.Fatal(err)
	}
	defer tun.Close()
	s.Start(t.Context())
	if err := s.Configure(new(config.Config), tables); err != nil || len(s.stop) != 2 {
		t.Fatalf("%d peers were started: %v", len(s.stop), err)
	}
	if spare := s.ByName("b").Budget.Spare(); spare != 0 {
		t.Errorf("%d bytes are to spare although a configured peer has no room", spare)
	}
	if err := tun.Update(nil, []string{"a"}); err != nil {
		t.Fatal(err)
	}
	if err := s.Configure(new(config.Config), nil); err != nil || len(s.stop) != 1 || len(s.leaving) != 0 {
		t.Errorf("the lanes of %d peers were kept, want 1: %v", len(s.stop)+len(s.leaving), err)
	}
	if s.ByName("b").Budget.Spare() == 0 {
		t.Error("memory is still kept for the removed peer")
	}
}

func TestAddingPeersDoesNotWaitForASum(t *testing.T) {
	s := NewSet(new(Registry), new(limit.ProcessBudget), nil, nil)
	s.sumMu.Lock()
	defer s.sumMu.Unlock()
	done := make(chan error)
	go func() { done <- s.Configure(new(config.Config), nil) }()
	select {
	case <-done:
	case <-time.After(2 * time.Minute):
		t.Fatal("configure waits for the sum")
	}
}
