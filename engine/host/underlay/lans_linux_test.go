package underlay

import (
	"fmt"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestLANsAreWhatNoDefaultRouteOrTunnelLeadsTo(t *testing.T) {
	const ethernet, tunnel = 1, 2
	balanced, refused := route("::/0", "", 0), route("10.9.0.0/16", "", 0)
	balanced.MultiPath = []*netlink.NexthopInfo{{Gw: net.ParseIP("fd00::1")}, {Gw: net.ParseIP("fd00::2")}}
	refused.Type = unix.RTN_UNREACHABLE
	lans, routers := classify([]netlink.Route{
		route("10.0.0.0/8", "192.0.2.1", ethernet), route("", "192.0.2.1", ethernet), route("192.0.2.0/24", "", ethernet),
		route("10.5.0.0/16", "192.0.2.5", ethernet), route("10.2.0.0/24", "", tunnel), refused,
		balanced, route("fd00::/64", "", ethernet), route("fd07::/64", "fd00::2", ethernet),
	}, func(link int) bool { return link == tunnel })
	if got := fmt.Sprint(lans, routers); got != "[192.0.2.0/24 10.5.0.0/16 fd00::/64] [192.0.2.1 192.0.2.5 fd00::1 fd00::2]" {
		t.Errorf("the LANs and routers are %s, want [192.0.2.0/24 10.5.0.0/16 fd00::/64] [192.0.2.1 192.0.2.5 fd00::1 fd00::2]", got)
	}
}

func TestAttachedNetworksLeaveOutRoutedAndLinkLocalOnes(t *testing.T) {
	const ethernet, bridge = 1, 2
	networks := attachedNetworks([]netlink.Route{
		route("fd00:18::/64", "", bridge), route("fe80::/64", "", bridge), route("172.18.0.0/16", "", bridge), route("172.18.0.0/16", "", bridge),
		route("10.5.0.0/16", "172.18.0.5", bridge), route("", "", bridge), route("192.0.2.0/24", "", ethernet),
	}, []net.Interface{{Index: bridge}})
	if got := fmt.Sprint(networks); got != "[172.18.0.0/16 fd00:18::/64]" {
		t.Errorf("the attached networks are %s, want [172.18.0.0/16 fd00:18::/64]", got)
	}
}

func route(to, via string, link int) netlink.Route {
	_, dst, _ := net.ParseCIDR(to)
	return netlink.Route{Dst: dst, Gw: net.ParseIP(via), LinkIndex: link, Type: unix.RTN_UNICAST}
}
