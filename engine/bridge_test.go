package engine

import (
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sheaf/engine/bridge"
	"sheaf/engine/status"
)

// startBridgeSite starts a site from a file, with the record of a bridge to the broker. It returns the site once
// it has tried to listen for mosquitto at the relay's address.
func startBridgeSite(t testing.TB, text, relay, broker string) *site {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sheaf.toml")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	cfg, err := LoadConfig(path)
	must(t, err)
	record := &bridge.Record{Port: netip.MustParseAddrPort(relay).Port(), Broker: broker, Relay: new(bridge.RelayLimits)}
	must(t, bridge.WriteRecord(cfg.BridgePath(), record))
	return startConfig(t, cfg, slog.New(slog.DiscardHandler), func(*Gateway) {})
}

func TestBridgeIsRelayedThroughTheTunnel(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		const connack, publish = "\x20\x02\x00\x00", "\x30\x0b\x00\x07plant/721"
		received := make(chan string, 1)
		broker := serveLoopback(t, func(c net.Conn) {
			if _, err := io.ReadFull(c, make([]byte, len(pumpConnect))); err != nil {
				return // The forward's probes send nothing.
			}
			_, _ = io.WriteString(c, connack)
			message := make([]byte, len(publish))
			_, _ = io.ReadFull(c, message)
			received <- string(message)
			_, _ = io.Copy(io.Discard, c)
		})
		texts, forward := userspaceTexts(t, broker, "quic")
		start(t, texts[1])
		relay := t.network.Free()
		site := startBridgeSite(t, texts[0], relay, forward)
		dial(t, forward).Close()

		mosquitto := dial(t, relay)
		must(t, mosquitto.SetDeadline(time.Now().Add(hangGuard)))
		_, err := io.WriteString(mosquitto, pumpConnect+publish)
		must(t, err)
		answer := make([]byte, len(connack))
		if _, err := io.ReadFull(mosquitto, answer); string(answer) != connack {
			t.Fatalf("the answer is %q; %v", answer, err)
		}
		eventually(t, "the broker has a message", func() bool { return len(received) > 0 })
		if got := <-received; got != publish {
			t.Errorf("the broker got %q", got)
		}
		if b := site.g.Status().Bridge; b == nil || !b.Relaying {
			t.Errorf("the bridge's status is %+v", b)
		}

		site.stop()
		if _, err := t.network.Dial("tcp", relay); err == nil {
			t.Error("the relay outlives the gateway")
		}
	})
}

// Nobody asks the site for its status, so only its own polls can notice the changes.
func TestHubHearsOfTheBridgesCondition(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		squatter, err := t.network.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		texts, forward := userspaceTexts(t, echoServer(t), "quic")
		hub := start(t, texts[1])
		startBridgeSite(t, texts[0], squatter.Addr().String(), forward)
		heard := func() status.BridgeCondition {
			_, b := hub.g.path.peers.ByName("clients").Settings.Bridges()
			return b.Condition
		}
		eventually(t, "the hub hears that the bridge is silent", func() bool { return heard() == status.BridgeSilent })
		must(t, squatter.Close())
		eventually(t, "the hub hears that the relay has its port", func() bool { return heard() == "" })
	})
}
