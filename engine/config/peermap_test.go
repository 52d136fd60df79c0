package config

import (
	"net/netip"
	"strings"
	"testing"
)

func TestPeerMapErrors(t *testing.T) {
	for _, tt := range []struct{ remote, local, want string }{
		{"192.168.1.0/24", "10.128.1.0/25", "same IP version and length"},
		{"fd00::/24", "10.128.1.0/24", "same IP version and length"},
		{"192.168.1.1/24", "10.128.1.0/24", "did you mean 192.168.1.0/24"},
		{"10.128.1.0/24", "192.168.1.0/24", "192.168.1.0/24 is not in allowed"},
		{"172.16.0.0/23", "10.128.2.0/23", "overlaps"},
		{"192.168.1.0/24", "10.128.0.0/24", "overlaps"},
		{"lan", "10.128.1.0/24", `map: "lan"`},
	} {
		p := Peer{Allowed: Prefixes{{Prefix: netip.MustParsePrefix("10.128.0.0/16")}}, Map: map[string]string{"172.16.0.0/24": "10.128.0.0/24", tt.remote: tt.local}}
		if _, err := PeerMap(&p); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%v: PeerMap gives %v, want an error with %q", tt, err, tt.want)
		}
	}
}
