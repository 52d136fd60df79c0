package observe

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

func clientOf(r *Roles, from, to netip.AddrPort, flags header.TCPFlags) netip.Addr {
	return r.ClientOf(segment(from, to, flags), from.Addr(), to.Addr(), from.Addr())
}

func TestServerOnAHighPortIsNoDevice(t *testing.T) {
	for name, c := range map[string]struct {
		client, server uint16
		seesHandshake  bool
	}{
		"the usual ports":                 {40000, 1883, false},
		"a high port":                     {40000, 51883, true},
		"equal ports":                     {51883, 51883, true},
		"a low client port":               {700, 2049, true},
		"an old connection to a broker":   {40000, 61613, false},
		"a client on a broker's port":     {61613, 1883, false},
		"such a client of another server": {61613, 443, false},
		"such a client of a user port":    {61613, 8086, true},
	} {
		r := Roles{IsBroker: func(port uint16) bool { return port == 1883 || port == 61613 }}
		client, server := netip.AddrPortFrom(device.Addr(), c.client), netip.AddrPortFrom(broker.Addr(), c.server)
		var got []netip.Addr
		if c.seesHandshake {
			got = append(got, clientOf(&r, client, server, header.TCPFlagSyn))
			got = append(got, clientOf(&r, server, client, header.TCPFlagSyn|header.TCPFlagAck))
		}
		got = append(got, clientOf(&r, client, server, header.TCPFlagAck), clientOf(&r, server, client, header.TCPFlagAck))
		for i, address := range got {
			if address != client.Addr() {
				t.Errorf("%s: the client of packet %d is %v, want %v", name, i, address, client.Addr())
			}
		}
	}
}

func TestRolesForgetServers(t *testing.T) {
	var r Roles
	server := func(i int) netip.AddrPort { return netip.AddrPortFrom(broker.Addr(), uint16(50000+i)) }
	isServer := func(i int) bool { return clientOf(&r, server(i), device, header.TCPFlagAck) == device.Addr() }
	for i := range maxKnownServers + 1 {
		clientOf(&r, server(i), device, header.TCPFlagSyn|header.TCPFlagAck)
		if got, want := isServer(0), i < maxKnownServers; got != want || !isServer(i) {
			t.Errorf("of %d servers, the first is known: %v, want %v; the last: %v, want true", i+1, got, want, isServer(i))
		}
	}

	clientOf(&r, server(1), device, header.TCPFlagSyn)
	if isServer(1) || !isServer(2) {
		t.Errorf("after a SYN, its port is a server's: %v, want false; the next one: %v, want true", isServer(1), isServer(2))
	}
}
