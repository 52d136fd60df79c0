package layer4

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/packettest"
	"sheaf/parsers/ip"
)

func TestTransportFields(t *testing.T) {
	const protocol, fragmentOffset, flags = 9, 7, 20 + header.TCPFlagsOffset
	a := netip.MustParseAddrPort("10.1.0.7:2048") // The port's first byte is the type of an echo request.
	syn := func() []byte { return packettest.Set(packettest.TCP(a, a), flags, byte(header.TCPFlagSyn)) }
	ping := func() []byte { return packettest.Set(syn(), protocol, ip.ICMP) }
	for name, c := range map[string]struct {
		packet         []byte
		flags          header.TCPFlags
		request, reply bool
	}{
		"ends after the flags":  {packet: syn()[:flags+1], flags: header.TCPFlagSyn},
		"ends before the flags": {packet: syn()[:flags]},
		"later TCP fragment":    {packet: packettest.Set(syn(), fragmentOffset, 1)},
		"echo request":          {packet: ping(), request: true},
		"echo reply":            {packet: packettest.Set(ping(), 20, 0), reply: true},
		"later ICMP fragment":   {packet: packettest.Set(ping(), fragmentOffset, 1)},
		"empty ICMP":            {packet: ping()[:20]},
		"no packet":             {},
	} {
		h := packettest.Header(c.packet)
		if request, reply := Echo(h); TCPFlags(h) != c.flags || request != c.request || reply != c.reply {
			t.Errorf("%s: flags %v, request %v, reply %v", name, TCPFlags(h), request, reply)
		}
	}
}
