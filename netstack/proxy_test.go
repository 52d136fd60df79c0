//go:build !slim

package netstack

import (
	"bufio"
	"bytes"
	"net"
	"net/netip"
	"testing"

	"github.com/pires/go-proxyproto"
)

// The header covers IPv4, IPv6 and non-IP clients, with servers of both families.
func TestForwardProxyHeader(t *testing.T) {
	four, six := &net.TCPAddr{IP: net.ParseIP("10.1.0.7"), Port: 7}, &net.TCPAddr{IP: net.ParseIP("fe80::7"), Port: 7, Zone: "lan0"}
	for _, tt := range []struct {
		remote   net.Addr
		to, want string
		size     int
	}{
		{four, "10.2.0.10:1883", "10.1.0.7:7", 28},
		{four, "[fd02::10]:1883", "10.1.0.7:7", 52},
		{six, "10.2.0.10:1883", "[fe80::7]:7", 52},
		{six, "[fd02::10]:1883", "[fe80::7]:7", 52},
		{&net.UnixAddr{}, "10.2.0.10:1883", "10.99.0.1:0", 28},
	} {
		f := &Forwarder{cfg: ForwardConfig{To: netip.MustParseAddrPort(tt.to)}}
		b, err := f.proxyHeader(tt.remote, netip.MustParseAddr("10.99.0.1"))
		if err != nil {
			t.Fatal(err)
		}
		h, err := proxyproto.Read(bufio.NewReader(bytes.NewReader(b)))
		if err != nil || len(b) != tt.size || h.SourceAddr.String() != tt.want || h.DestinationAddr.String() != tt.to {
			t.Errorf("%v to %s: %d bytes, %+v, %v", tt.remote, tt.to, len(b), h, err)
		}
	}
}
