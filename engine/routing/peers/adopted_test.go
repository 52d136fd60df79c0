package peers

import (
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/config"
	"sheaf/engine/limit"
)

func TestServerIsServedWhileTheSiteGivesItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := netip.MustParseAddrPort("192.0.2.2:1883")
		adopting := &config.Config{TUN: new(config.TUN), Sites: &config.Sites{Adopt: config.Strings{server.String()}}}
		log := slog.New(slog.DiscardHandler)
		hub := adoptrelay.New(adoptrelay.Config{Start: adopting, Log: log, IsOwn: func(netip.Addr) bool { return true }})
		s := NewSet(new(Registry), new(limit.ProcessBudget), hub, log)
		p := new(Peer)
		s.siteTable(adopting, new(config.Peer), p, 0)

		s.siteTable(new(config.Config), new(config.Peer), p, 0)
		if listed := p.Adopted.Servers(); listed != nil {
			t.Errorf("after the give-back, the site's servers are %v, want none", listed)
		}
		synctest.Sleep(adoptrelay.HandoverTime - 1)
		if !p.Adopted.Has(server) {
			t.Error("the hub has ended the connections while the site may still wait for their handshakes")
		}
		synctest.Sleep(time.Nanosecond)
		if p.Adopted.Has(server) {
			t.Error("the hub still serves the server after the handover")
		}
	})
}
