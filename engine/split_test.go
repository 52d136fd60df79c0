package engine

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/engine/status"
	"sheaf/internal/base/system"
)

// startSplitPair is like startPair, with more configuration for each gateway.
func startSplitPair(t testing.TB, server net.Addr, carrier, clientsTables, brokerTables string) (clients, broker *site, address string) {
	t.Helper()
	texts, address := userspaceTexts(t, server, carrier)
	broker, clients = start(t, texts[1]+brokerTables), start(t, texts[0]+clientsTables)
	waitUp(t, clients, broker)
	return clients, broker, address
}

// echoAndClose sends data and a half-close, and checks that the same comes back.
func echoAndClose(t testing.TB, address string, data []byte) {
	c := dial(t, address)
	_ = c.SetDeadline(time.Now().Add(hangGuard))
	go func() {
		_, _ = c.Write(data)
		_ = c.(localnet.TCPConn).CloseWrite()
	}()
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d of %d bytes, %v", len(got), len(data), err)
	}
}

func TestSplitCarriesConnections(t *testing.T) {
	for _, carrier := range []string{"quic", "tls"} {
		runOnBothNetworks(t, carrier, func(t testing.TB) {
			clients, broker, address := startSplitPair(t, echoServer(t), carrier, "[split]", "[split]")
			var all sync.WaitGroup
			for i := range 11 {
				data := make([]byte, 1<<(2*i))
				rand.NewChaCha8([32]byte{byte(i)}).Read(data)
				all.Go(func() { echoAndClose(t, address, data) })
			}
			all.Wait()
			for _, s := range []*site{clients, broker} {
				if p := s.g.Status().Peers[0]; !p.Split.Active || p.Split.Opened < 11 || p.Lanes[0].Epochs != 1 {
					t.Errorf("%+v in %d epochs", p.Split, p.Lanes[0].Epochs)
				}
			}
		})
	}
}

// A server's answer to a split connection ends in the gateway, and must count although it never enters the tunnel.
func TestSplitServerIsNotSilent(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		_, broker, address := startSplitPair(t, echoServer(t), "quic", "[split]", "[split]")
		for range 10 { // The answer to one probe in packet mode would be enough for a single connection.
			echoAndClose(t, address, []byte("hello"))
		}
		if p := broker.g.Status().Peers[0]; p.Symptoms.Answered < p.Split.Opened {
			t.Errorf("%d of %d connections count as answered", p.Symptoms.Answered, p.Split.Opened)
		}
	})
}

func TestSplitNeedsBothGateways(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		for i, tables := range [][2]string{{"[split]", ""}, {"", "[split]"}} {
			clients, broker, address := startSplitPair(t, echoServer(t), "quic", tables[0], tables[1])
			echoAndClose(t, address, []byte("in packet mode"))
			with, without := []*site{clients, broker}[i].g.Status().Peers[0], []*site{broker, clients}[i].g.Status().Peers[0]
			if s := with.Split; s.Active || s.Opened != 0 || !strings.Contains(s.Why, "no [split] table") || without.Split != nil {
				t.Errorf("%+v and %+v", s, without.Split)
			}
		}
	})
}

func TestSplitCoversOnlyTheListedServers(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		for server, split := range map[string]bool{"10.2.0.10:1883": true, "10.2.0.11:1883": false} {
			clients, _, address := startSplitPair(t, echoServer(t), "quic", "[split]\nserver = '"+server+"'", "[split]")
			echoAndClose(t, address, []byte("hello"))
			if s := clients.g.Status().Peers[0].Split; (s.Opened > 0) != split {
				t.Errorf("%s: split mode has %+v, want a connection opened: %v", server, s, split)
			}
		}
	})
}

// The handshake of a split connection ends at the site, so it must not count as the server's answer.
func TestSplitDoesNotHideThatAServerIsDown(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		at, server := t.network.Free(), netip.MustParseAddrPort("10.2.0.10:1883")
		clients, _, address := startSplitPair(t, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at)), "quic", "[split]", "[split]")
		wantOutcome := func(want status.Outcome) {
			t.Helper()
			if got := clients.g.Try(t.Context(), server); got.Outcome != want {
				t.Fatalf("got %+v, want %s", got, want)
			}
		}
		wantOutcome(status.OutcomeRefused)
		if c, err := t.network.Dial("tcp", address); err == nil {
			c.Close()
			t.Fatal("the forward listens although its server is down")
		}

		listener, err := t.network.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		wantOutcome(status.OutcomeConnected)
		dial(t, address)

		listener.Close()
		for deadline := time.Now().Add(hangGuard); ; {
			c, err := t.network.Dial("tcp", address)
			if errors.Is(err, system.ECONNREFUSED) {
				break
			}
			if err == nil {
				_ = c.SetDeadline(deadline)
				_, _ = c.Read(make([]byte, 1)) // The reset ends this.
				c.Close()
			}
			if time.Now().After(deadline) {
				t.Fatal("the forward still listens after its server has gone")
			}
		}
	})
}
