package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/machine"
)

func TestNoRouteIsAdvisedForTheHostItself(t *testing.T) {
	var out strings.Builder
	own := netip.MustParsePrefix("10.99.0.1/16")
	d := &doctor{out: &out, net: &machine.Network{Addresses: []machine.Entry{{Prefix: own, Interface: "sheaf0"}}}}
	d.checkReturnPath(&status.Peer{Symptoms: status.Symptoms{SilentHere: []status.SilentHost{{Host: own.Addr(), From: own.Addr().Next(), Tries: 3}}}})
	if got := out.String(); !strings.Contains(got, "firewall") || strings.Contains(got, "route") {
		t.Error(got)
	}
}
