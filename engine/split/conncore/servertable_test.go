package conncore

import (
	"net/netip"
	"testing"
	"time"
)

var trustedServer = netip.MustParseAddrPort("10.2.0.10:1883")

// Clients that keep connecting must not renew the trust in a server that answers none of them.
func TestTrustEndsWithTheOldestUnansweredStream(t *testing.T) {
	const start, replyTime = time.Hour, 3 * time.Second
	var s ServerTable
	want := func(when string, now time.Duration, trusts bool) {
		t.Helper()
		if s.Trusts(now, trustedServer, replyTime) != trusts {
			t.Errorf("%s: the server is trusted: %v", when, !trusts)
		}
	}
	s.Expect(start, trustedServer)
	want("before its first connection", 0, false)
	s.Trust(trustedServer)
	want("while it is idle", 2*start, true)
	for now := 2 * start; now < 2*start+replyTime; now += time.Second {
		s.Expect(now, trustedServer)
	}
	want("just before the reply is late", 2*start+replyTime-1, true)
	want("when it is late", 2*start+replyTime, false)
	s.Trust(trustedServer)
	want("after a reply", 3*start, true)
	s.Distrust(trustedServer)
	want("after a failure", 3*start, false)
	s.Trust(trustedServer)
	s.DistrustAll()
	want("after all are forgotten", 3*start, false)
}

func TestAskingStreamsAreBounded(t *testing.T) {
	var s ServerTable
	for i := range MaxAsking {
		if !s.MayAsk(trustedServer) {
			t.Fatalf("only %d streams may ask", i)
		}
		s.BeginAsking(trustedServer)
	}
	if other := netip.AddrPortFrom(trustedServer.Addr(), 1); s.MayAsk(trustedServer) || !s.MayAsk(other) {
		t.Error("the bound does not apply to exactly one server")
	}
	s.EndAsking(trustedServer)
	s.BeginAsking(trustedServer)
	if s.MayAsk(trustedServer) {
		t.Error("one outcome has made room for several streams")
	}
	for range MaxAsking {
		s.EndAsking(trustedServer)
		if !s.MayAsk(trustedServer) {
			t.Fatal("a stream that has its outcome still counts")
		}
	}
	if len(s.asking) != 0 {
		t.Errorf("the table keeps %v", s.asking)
	}
}

func TestTrustedServersAreBounded(t *testing.T) {
	var s ServerTable
	for port := range uint16(maxTrusted) {
		s.Trust(netip.AddrPortFrom(trustedServer.Addr(), port))
	}
	s.Trust(netip.AddrPortFrom(trustedServer.Addr(), 0))
	if len(s.trusted) != maxTrusted {
		t.Errorf("%d trusted servers at the bound", len(s.trusted))
	}
	s.Trust(trustedServer)
	if _, ok := s.trusted[trustedServer]; !ok || len(s.trusted) > maxTrusted {
		t.Errorf("%d trusted servers past the bound, the newest among them: %v", len(s.trusted), ok)
	}
}
