package hostnet

import (
	"fmt"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestRoutesKeepTheirFamilyAndHops(t *testing.T) {
	var n Network
	for family, dst := range [...]*net.IPNet{
		netlink.FAMILY_V4:   {IP: net.IPv4zero, Mask: net.CIDRMask(0, 32)},
		netlink.FAMILY_V6:   {IP: net.IPv4zero, Mask: net.CIDRMask(96, 128)},
		netlink.FAMILY_MPLS: nil,
	} {
		r := netlink.Route{Family: family, Dst: dst, Table: unix.RT_TABLE_MAIN, MultiPath: []*netlink.NexthopInfo{{LinkIndex: 1}, {LinkIndex: 2}}}
		n.addRoute(&r, map[int]string{1: "wan0", 2: "wan1"})
	}
	var got string
	for _, r := range n.Routes {
		got += fmt.Sprintf("%v %q %v; ", r.Prefix, r.Interface, r.Hops)
	}
	if got != `0.0.0.0/0 "" [wan0 wan1]; ::ffff:0.0.0.0/96 "" [wan0 wan1]; ` {
		t.Errorf("the routes are %s, want 0.0.0.0/0 and ::ffff:0.0.0.0/96, each over wan0 and wan1", got)
	}
}
