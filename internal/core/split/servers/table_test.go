package servers

import (
	"net/netip"
	"testing"
)

var broker = netip.MustParseAddrPort("10.2.0.10:1883")

func TestTrustedServersAreBounded(t *testing.T) {
	var s Table
	for port := range uint16(maxTrusted) {
		s.Trust(netip.AddrPortFrom(broker.Addr(), port))
	}
	s.Trust(netip.AddrPortFrom(broker.Addr(), 0))
	if len(s.trusted) != maxTrusted {
		t.Errorf("%d trusted servers at the bound", len(s.trusted))
	}
	s.Trust(broker)
	if _, ok := s.trusted[broker]; !ok || len(s.trusted) > maxTrusted {
		t.Errorf("%d trusted servers past the bound, the newest among them: %v", len(s.trusted), ok)
	}
}
