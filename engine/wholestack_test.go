//go:build !slim

package engine

import (
	"net/netip"
	"testing"

	"sheaf/engine/host/userspace"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// The stack has no address, so it counts each packet that it gets as stray.
func TestSuperSegmentReachesTheUserspaceStackWhole(t *testing.T) {
	g, _ := hub(t, map[string]string{"site": "10.1.0.0/16"})
	p := g.path.peers.ByName("site")
	must(t, p.Configure(&Config{}, &Peer{Reach: []string{"local"}}))
	stack, err := netstack.NewStack(netstack.StackConfig{})
	must(t, err)
	defer stack.Close()
	g.path.local.stack = &userspace.Stack{Stack: stack}
	g.path.local.main = stack

	whole := packettest.Transfer(netip.MustParseAddrPort("10.1.0.7:40000"), netip.MustParseAddrPort("10.2.0.10:22"), 0, 40)
	g.path.inbound.deliverWhole(p, tunnel.ClassBulk, whole)
	if got := stack.Stats().Stray; got != 1 {
		t.Errorf("the stack has got %d packets, want 1", got)
	}
}

// Beside a TUN interface without offloads, only the stack of TLS termination takes a super-segment.
func TestSuperSegmentForATLSServerStaysWhole(t *testing.T) {
	client, server := netip.MustParseAddrPort("10.1.0.7:40000"), netip.MustParseAddrPort("10.2.0.10:1883")
	g, _ := hub(t, map[string]string{"site": "10.1.0.0/16"})
	upstreams := map[netip.AddrPort]*netstack.Upstream{server: {Address: "192.0.2.1:8883"}}
	stack, err := tlsterm.NewStack(netstack.TerminateConfig{Upstreams: upstreams}, netstack.StackConfig{})
	must(t, err)
	defer stack.Close()
	local := g.path.local
	local.tlsStack = stack

	for to, want := range map[netip.AddrPort]bool{server: true, netip.AddrPortFrom(server.Addr(), 22): false} {
		if got := local.takesWhole(packettest.Transfer(client, to, 0, 40)); got != want {
			t.Errorf("a super-segment for %v stays whole: %v, want %v", to, got, want)
		}
	}
	must(t, local.writeWhole(packettest.Transfer(client, server, 0, 40)))
}
