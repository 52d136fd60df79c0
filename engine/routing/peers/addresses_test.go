package peers

import (
	"fmt"
	"net/netip"
	"testing"

	"sheaf/engine/config"
)

func TestTunnelAddresses(t *testing.T) {
	prefix := netip.MustParsePrefix
	var set Set
	set.SetTunnelNetworks([]netip.Prefix{prefix("fd99::1/64")}, &config.Enrol{Pool: config.Prefixes{{Prefix: prefix("10.99.0.0/16")}}})
	allowed := []netip.Prefix{prefix("10.2.0.10/32"), prefix("10.99.0.2/32"), prefix("10.99.1.0/24"), prefix("fd99::2/128")}
	if got, want := fmt.Sprint(set.TunnelAddresses(allowed)), "[10.99.0.2 fd99::2]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
