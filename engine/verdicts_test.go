package engine

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"sheaf/engine/status"
)

func TestProbeUpdatesTheVerdict(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	clients, _, _ := startSplitPair(t, listener.Addr(), "quic", "[split]", "[split]")
	broker := netip.MustParseAddrPort("10.2.0.10:1883")
	probe := func(server netip.AddrPort, want status.Answer) {
		t.Helper()
		clients.g.Try(t.Context(), server)
		p, row := clients.g.Status().Peers[0], controller{clients.g}.PeerSummaries()[0]
		if p.Verdicts[0].Answer != want || (row.Warning != "") != (want == status.AnswerNo) || !slices.Equal(p.Servers, []netip.AddrPort{broker}) {
			t.Fatalf("want %s: %+v, servers %v, warning %q", want, p.Verdicts, p.Servers, row.Warning)
		}
	}
	probe(broker, status.AnswerUnknown)                                    // A probe is not a client.
	probe(netip.MustParseAddrPort("127.0.0.1:1883"), status.AnswerUnknown) // No client uses it, and it has no route.
	listener.Close()
	probe(broker, status.AnswerNo)
	again, err := net.Listen("tcp", listener.Addr().String())
	must(t, err)
	defer again.Close()
	probe(broker, status.AnswerUnknown)
}
