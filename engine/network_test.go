package engine

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/config"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/status"
	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel"
)

// A program that gives NewOn a network for its uplink still has its clients, servers and scrapers on the host.
func TestNewOnKeepsLocalSocketsOnTheHost(t *testing.T) {
	uplink := memnet.New()
	texts, address := userspaceTexts(t, echoServer(t), "quic")
	for _, text := range []string{texts[1], texts[0]} {
		cfg, err := config.Parse([]byte(metricsKey(t) + text))
		must(t, err)
		g, err := NewOn(cfg, slog.New(slog.DiscardHandler), nil, uplink)
		must(t, err)
		runGateway(t, g).metrics(t)
		if g.names != nil || g.reporter.bypass != nil || g.routing.host != nil {
			t.Error("the gateway watches names or the host")
		}
	}
	echo(t, dial(t, address))
}

func TestTerminatedSubnetDoesNotWatchTheRealHost(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		if loneWithControl(t, "off").g.routing.host != nil {
			t.Error("a gateway in memory follows the host's addresses")
		}
	})
}

func TestLocalTrialUsesTheInjectedNetwork(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		server, err := t.network.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		texts, _ := userspaceTexts(t, server.Addr(), "quic")
		hub := start(t, texts[1])
		for _, want := range []status.Outcome{status.OutcomeConnected, status.OutcomeRefused} {
			if got := hub.g.Try(t.Context(), netip.MustParseAddrPort("10.2.0.10:1883")); got.Outcome != want {
				t.Errorf("got %+v, want %s", got, want)
			}
			server.Close()
		}
	})
}

func TestTerminatedDatagramsUseTheInjectedNetwork(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		server, err := t.network.ListenPacket("udp", "127.0.0.1:0")
		must(t, err)
		defer server.Close()
		texts, _ := userspaceTexts(t, server.LocalAddr(), "quic")
		path := start(t, texts[1]).g.path
		path.inbound.deliver(path.peers.ByName("clients"), tunnel.ClassMessages, [][]byte{withChecksum(packettest.UDP("10.99.0.1", "10.2.0.10"))})
		must(t, server.SetDeadline(time.Now().Add(hangGuard)))
		_, _, err = server.ReadFrom(make([]byte, 1))
		must(t, err)
	})
}

func withChecksum(packet header.IPv4) []byte {
	packet.SetChecksum(^packet.CalculateChecksum())
	return packet
}
