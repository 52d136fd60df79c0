package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/engine/lane"
	"sheaf/internal/testbed/logtest"
	"sheaf/tunnel"
)

// hangGuard ends a wait that would otherwise never end. No test asserts anything about wall-clock time.
const hangGuard = 2 * time.Minute

// A site is a gateway that runs for the length of a test.
type site struct {
	g    *Gateway
	stop func()
	// cancel ends the gateway's context with a cause. A call of stop must follow.
	cancel context.CancelCauseFunc
}

func newKey(t testing.TB, path string) tunnel.Fingerprint {
	t.Helper()
	key, err := tunnel.GenerateKey()
	if err == nil {
		err = key.Save(path)
	}
	if err != nil {
		t.Fatal(err)
	}
	return key.Fingerprint()
}

func start(t testing.TB, text string) *site {
	t.Helper()
	return startWith(t, text, slog.New(slog.DiscardHandler), func(*Gateway) {})
}

// startWith is start of a gateway that is changed before it runs.
func startWith(t testing.TB, text string, log *slog.Logger, change func(*Gateway)) *site {
	t.Helper()
	cfg, err := config.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return startConfig(t, cfg, log, change)
}

// startConfig is startWith of a configuration that is parsed.
func startConfig(t testing.TB, cfg *Config, log *slog.Logger, change func(*Gateway)) *site {
	t.Helper()
	g, err := create(t, cfg, log)
	if err != nil {
		t.Fatal(err)
	}
	change(g)
	return runGateway(t, g)
}

// runGateway runs a gateway until the test ends.
func runGateway(t testing.TB, g *Gateway) *site {
	ctx, cancel := context.WithCancelCause(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	var once sync.Once
	s := &site{g: g, cancel: cancel, stop: func() {
		once.Do(func() {
			cancel(nil)
			if err := <-done; err != nil {
				t.Error(err)
			}
			if err := g.Close(); err != nil {
				t.Error(err)
			}
		})
	}}
	t.Cleanup(s.stop)
	return s
}

// startPair starts two gateways without devices: what connects to the address
// returned ends at the server.
func startPair(t testing.TB, server net.Addr, carrier string) (clients, broker *site, address string) {
	t.Helper()
	texts, local := userspaceTexts(t, server, carrier)
	broker, clients = start(t, texts[1]), start(t, texts[0])
	return clients, broker, local
}

// userspaceTexts returns the configurations of two gateways without devices, the
// clients' first, and the address that clients connect to.
func userspaceTexts(t testing.TB, server net.Addr, carrier string) (texts [2]string, address string) {
	t.Helper()
	dir := t.TempDir()
	keys := [2]string{filepath.Join(dir, "clients.key"), filepath.Join(dir, "broker.key")}
	prints := [2]tunnel.Fingerprint{newKey(t, keys[0]), newKey(t, keys[1])}
	listen, local := networkOf(t).Free(), networkOf(t).Free()
	texts[1] = fmt.Sprintf(`
key = %q
listen = %q
control = "off"
carrier = [%q]
[[peer]]
name = "clients"
fingerprint = %q
allowed = ["10.99.0.1/32"]
[terminate]
prefixes = ["10.2.0.10/32"]
map = { "10.2.0.10:1883" = %q }
`, keys[1], listen, carrier, prints[0], server)
	texts[0] = fmt.Sprintf(`
key = %q
control = "off"
carrier = [%q]
address = ["10.99.0.1"]
[[peer]]
name = "broker"
fingerprint = %q
endpoint = %q
allowed = ["10.2.0.0/24"]
[[forward]]
from = "tcp:%s"
to = "10.2.0.10:1883"
`, keys[0], carrier, prints[1], listen, local)
	return texts, local
}

func echoServer(t testing.TB) net.Addr {
	t.Helper()
	return serveLoopback(t, func(c net.Conn) { _, _ = io.Copy(c, c) })
}

// dial connects, once the gateway has heard from the server and listens.
func dial(t testing.TB, address string) net.Conn {
	t.Helper()
	for deadline := time.Now().Add(hangGuard); ; time.Sleep(20 * time.Millisecond) {
		c, err := networkOf(t).Dial("tcp", address)
		if err == nil {
			t.Cleanup(func() { c.Close() })
			return c
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// waitUp waits until all lanes are up, and every offer of split mode has been answered.
func waitUp(t testing.TB, sites ...*site) {
	t.Helper()
	for deadline := time.Now().Add(hangGuard); ; time.Sleep(20 * time.Millisecond) {
		up := true
		for _, s := range sites {
			for _, p := range s.g.Status().Peers {
				for _, l := range p.Lanes {
					up = up && l.Up
				}
			}
			for _, p := range s.g.path.peers.All() {
				up = up && !p.Split.Undecided()
			}
		}
		if up {
			return
		}
		if time.Now().After(deadline) {
			for _, s := range sites {
				t.Logf("%+v", s.g.Status())
			}
			t.Fatal("lanes are not up")
		}
	}
}

func TestUserspaceCarriesConnections(t *testing.T) {
	for _, carrier := range []string{"quic", "tls", "plain"} {
		runOnBothNetworks(t, carrier, func(t testing.TB) {
			clients, broker, address := startPair(t, echoServer(t), carrier)
			waitUp(t, clients, broker)
			var all sync.WaitGroup
			for i := range 20 {
				all.Go(func() {
					c := dial(t, address)
					want := fmt.Sprintf("hello number %d", i)
					_ = c.SetDeadline(time.Now().Add(hangGuard))
					if _, err := io.WriteString(c, want); err != nil {
						t.Error(err)
						return
					}
					_ = c.(localnet.TCPConn).CloseWrite()
					got, err := io.ReadAll(c)
					if err != nil || string(got) != want {
						t.Errorf("the connection delivers %q, %v, want %q", got, err, want)
					}
				})
			}
			all.Wait()
			s := clients.g.Status()
			if p := s.Peers[0]; p.Carrier != carrier || p.Sent.Packets == 0 || p.Received.Packets == 0 {
				t.Errorf("status %+v", p)
			}
		})
	}
}

// What is wrong with a frame is told as what it is to the log of the gateway that got
// it, and to the peer over QUIC.
func TestInvalidFramesAreReportedAtBothEnds(t *testing.T) {
	for _, test := range []struct {
		frame []byte
		want  tunnel.Reason
	}{
		{malformedFrame, tunnel.ReasonMalformed},
		{wrongDigest(t), tunnel.ReasonCorrupt},
		{pastLimits(t), tunnel.ReasonLimit},
	} {
		runInMemory(t, test.want.String(), func(t *memoryTest) {
			texts, _ := userspaceTexts(t, echoServer(t), "quic")
			var logs [2]logtest.Buffer
			var sites [2]*site
			var streams [2]<-chan lane.Stream
			for i := 1; i >= 0; i-- {
				sites[i] = startWith(t, texts[i], logs[i].Logger(), func(g *Gateway) {
					for _, l := range g.path.peers.Sorted()[0].Lanes {
						l.Hello = frugal()
					}
					streams[i] = tapStreams(g.path.peers.Sorted()[0].Lanes[tunnel.ClassBulk])
				})
			}
			waitUp(t, sites[:]...)
			// The peer's reset can arrive before Write has returned.
			if n, err := (<-streams[0]).Write(test.frame); err != nil && !errors.As(err, new(*tunnel.ResetError)) {
				t.Fatalf("writing the frame gives %v, %v, want success or a reset", n, err)
			}
			for i, want := range []string{"reset by the peer: " + test.want.String(), "invalid data from the peer: " + test.want.String()} {
				for deadline := time.Now().Add(hangGuard); logs[i].Count(want) == 0; time.Sleep(5 * time.Millisecond) {
					if time.Now().After(deadline) {
						t.Fatalf("end %d does not log %q, but\n%s", i, want, &logs[i])
					}
				}
			}
		})
	}
}

// A gateway that crashes and comes back: connections through it live on.
func TestConnectionsSurviveAnEpoch(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		var streams []<-chan lane.Stream
		broker := start(t, texts[1])
		clients := startWith(t, texts[0], slog.New(slog.DiscardHandler), func(g *Gateway) {
			for _, l := range g.path.peers.ByName("broker").Lanes {
				streams = append(streams, tapStreams(l))
			}
		})
		waitUp(t, clients, broker)
		c := dial(t, address)
		exchange := func(i int) {
			t.Helper()
			_ = c.SetDeadline(time.Now().Add(hangGuard))
			want := fmt.Sprintf("message %d", i)
			if _, err := io.WriteString(c, want); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(want))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
				t.Fatalf("the connection delivers %q, %v, want %q", got, err, want)
			}
		}
		exchange(1)
		for _, s := range streams {
			(<-s).Reset(fmt.Errorf("the test says so"))
		}
		exchange(2)
		waitUp(t, clients, broker)
		if got := clients.g.Status().Peers[0].Lanes[0].Epochs; got < 2 {
			t.Errorf("%d epochs", got)
		}
	})
}

// metricsKey returns the configuration line that site.metrics needs.
func metricsKey(t testing.TB) string { return fmt.Sprintf("metrics = %q\n", networkOf(t).Free()) }

func (s *site) metrics(t testing.TB) string { return httpGet(t, s.g.cfg.Metrics+"/metrics") }

func httpGet(t testing.TB, url string) string {
	t.Helper()
	resp, err := httpClient(t).Get("http://" + url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: the status is %s and the error %v, want 200: %s", url, resp.Status, err, body)
	}
	return string(body)
}

// eventually waits until a condition holds.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(hangGuard); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// The connection's close also gives the reason, but it is a single packet, which a gateway that has exited cannot repeat.
func TestLanesAnnounceAShutdown(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, _ := userspaceTexts(t, echoServer(t), "quic")
		mayGoOn := make(chan struct{})
		defer close(mayGoOn)
		broker := startWith(t, texts[1], slog.New(slog.DiscardHandler), func(g *Gateway) {
			closeMain := g.path.local.closeMain
			g.path.local.closeMain = func() error {
				<-mayGoOn // The tunnel closes after the ports.
				return closeMain()
			}
		})
		clients := start(t, texts[0])
		waitUp(t, clients, broker)
		go broker.stop()
		peer := clients.g.path.peers.ByName("broker")
		eventually(t, "a lane to end", func() bool { return peer.Fault() != nil })
		if err := peer.Fault(); !errors.Is(err, tunnel.ReasonShutdown) {
			t.Error(err)
		}
	})
}
