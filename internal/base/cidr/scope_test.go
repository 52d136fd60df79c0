package cidr

import (
	"net/netip"
	"testing"
)

func TestIsPublic(t *testing.T) {
	for text, want := range map[string]bool{
		"192.0.2.2": true, "2001:db8::1": true, "100.128.0.1": true, "10.0.0.1": false, "100.64.0.1": false,
		"::ffff:100.127.0.1": false, "fd00::1": false, "fe80::1": false, "127.0.0.1": false, "0.0.0.0": false,
	} {
		if got := IsPublic(netip.MustParseAddr(text)); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
