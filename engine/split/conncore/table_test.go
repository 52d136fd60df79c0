package conncore

import (
	"net/netip"
	"testing"
)

var serversBroker = netip.MustParseAddrPort("10.2.0.10:1883")

func TestTrustedServersAreBounded(t *testing.T) {
	var s ServersTable
	for port := range uint16(maxTrusted) {
		s.Trust(netip.AddrPortFrom(serversBroker.Addr(), port))
	}
	s.Trust(netip.AddrPortFrom(serversBroker.Addr(), 0))
	if len(s.trusted) != maxTrusted {
		t.Errorf("%d trusted servers at the bound", len(s.trusted))
	}
	s.Trust(serversBroker)
	if _, ok := s.trusted[serversBroker]; !ok || len(s.trusted) > maxTrusted {
		t.Errorf("%d trusted servers past the bound, the newest among them: %v", len(s.trusted), ok)
	}
}
