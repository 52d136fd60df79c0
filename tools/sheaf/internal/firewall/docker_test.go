package firewall

import (
	"net/netip"
	"slices"
	"testing"
)

func TestDockerCommandsAdmitOnlyTheLANs(t *testing.T) {
	n := Network{Addresses: []Segment{{netip.MustParsePrefix("192.168.1.1/24"), "lan0"}}}
	n.Routes = []Segment{{netip.MustParsePrefix("192.168.1.0/24"), "lan0"}}
	got := DockerCommands(n, "sheaf1", []netip.Prefix{n.Routes[0].Prefix, netip.MustParsePrefix("::/0")})
	want := []string{
		"iptables -I DOCKER-USER -i sheaf1 -o lan0 -d 192.168.1.0/24 -j ACCEPT",
		"iptables -I DOCKER-USER -i lan0 -o sheaf1 -s 192.168.1.0/24 -j ACCEPT",
		"ip6tables -I DOCKER-USER -i sheaf1 -d LAN -j ACCEPT",
		"ip6tables -I DOCKER-USER -o sheaf1 -s LAN -j ACCEPT",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
