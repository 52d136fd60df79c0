package trial

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/parsers"
)

func TestUDPCompletesTheOutcomeForTCP(t *testing.T) {
	const answers, ignores, closed = "answers", "ignores", "closed"
	for _, c := range []struct {
		protocol, server string
		tcp, want        status.Outcome
	}{
		{"coap", answers, status.OutcomeRefused, status.OutcomeConnected},
		{"mqttsn", answers, status.OutcomeSilent, status.OutcomeConnected},
		{"mqtt", answers, status.OutcomeRefused, status.OutcomeRefused},
		{"coap", ignores, status.OutcomeRefused, status.OutcomeSilent},
		{"mqttsn", ignores, status.OutcomeRefused, status.OutcomeInconclusive},
		{"mqttsn", ignores, status.OutcomeSilent, status.OutcomeSilent},
		{"mqttsn", closed, status.OutcomeRefused, status.OutcomeRefused},
	} {
		socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		server, timeout := netip.MustParseAddrPort(socket.LocalAddr().String()), time.Minute
		switch c.server {
		case answers:
			go func() {
				_, from, _ := socket.ReadFromUDP(make([]byte, 16))
				_, _ = socket.WriteToUDP([]byte{2, 0x17}, from)
			}()
		case ignores:
			timeout = time.Millisecond
		case closed:
			socket.Close()
		}
		tr := trial{Server: server, Outcome: c.tcp}
		tr.Bindings = []string{parsers.Binding{Name: c.protocol, Port: server.Port()}.String()}
		tr.tryUDP(t.Context(), timeout, netip.Addr{})
		if tr.Outcome != c.want || tr.UDP != (c.want != c.tcp) {
			t.Errorf("%+v: got %+v", c, tr.Trial)
		}
	}
}
