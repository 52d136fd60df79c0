package tlsterm

import (
	"log/slog"
	"net/netip"
	"testing"
)

// A server holds the broker's chain and the keys of the session tickets, and a site gets its list again with every change of settings.
func TestKeylessServersOutlastANewList(t *testing.T) {
	first, second := netip.MustParseAddrPort("192.0.2.3:8883"), netip.MustParseAddrPort("192.0.2.4:8883")
	k := &KeylessServers{Log: slog.New(slog.DiscardHandler)}
	k.Set([]netip.AddrPort{first})
	kept := k.Find(first)
	if kept == nil || k.Find(second) != nil {
		t.Fatalf("the listed server is %p, and the other %p", kept, k.Find(second))
	}
	k.Set([]netip.AddrPort{second, first})
	if k.Find(first) != kept {
		t.Error("a server that has stayed has lost its sessions")
	}
	if added := k.Find(second); added == nil || added == kept {
		t.Error("the new server has no sessions of its own")
	}
	if list := k.Status(); len(list) > 0 {
		t.Errorf("servers without a handshake are reported: %+v", list)
	}
	k.Set([]netip.AddrPort{second})
	if k.Find(first) != nil {
		t.Error("a server that was given back is still served")
	}
	k.Set([]netip.AddrPort{first})
	if k.Find(first) == kept {
		t.Error("a server that was given back has kept its sessions")
	}
}
