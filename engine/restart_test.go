//go:build linux && !slim

package engine

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity/identitytest"
	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/logtest"
)

// Only the kernel's sockets can pass to the next process, so most of these tests use loopback.

// leave stops a gateway for a restart, and returns what it has left.
func (s *site) leave(t testing.TB) (left *carryover.Handover) {
	t.Helper()
	s.cancel(&carryover.Restart{Leave: func(h *carryover.Handover) error {
		left = h
		return nil
	}})
	s.stop()
	if left == nil {
		t.Fatal("the gateway has left no state")
	}
	return left
}

// resume replaces a gateway that has left by its next process, and returns the log of that.
func (s *site) resume(t testing.TB, cfg *Config, left *carryover.Handover) *logtest.Buffer {
	t.Helper()
	log := new(logtest.Buffer)
	g, err := (&Gateway{handover: left}).open(cfg, log.Logger(), nil, s.g.network)
	if err != nil {
		t.Fatal(err)
	}
	*s = *runGateway(t, g)
	return log
}

func (s *site) restart(t testing.TB) *logtest.Buffer {
	t.Helper()
	return s.resume(t, s.g.cfg, s.leave(t))
}

// countingEcho returns an echo server, and the count of its connections that have sent something.
func countingEcho(t testing.TB) (net.Addr, *atomic.Int64) {
	used := new(atomic.Int64)
	return serveLoopback(t, func(c net.Conn) {
		if _, err := io.CopyN(c, c, 1); err == nil {
			used.Add(1)
			_, _ = io.Copy(c, c)
		}
	}), used
}

func wantEnd(t testing.TB, c net.Conn) {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(hangGuard))
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection is still open, want it to have ended")
	}
}

// echoThroughRestarts restarts each gateway twice while random bytes flow, and checks that all of them come back.
func echoThroughRestarts(t testing.TB, c net.Conn, gateways ...*site) {
	wantEcho(t, c, []byte("hello"))

	var echoed atomic.Int64
	var isDone atomic.Bool
	sent := make(chan []byte, 8)
	var client sync.WaitGroup
	client.Go(func() {
		defer close(sent)
		random := rand.NewChaCha8([32]byte{})
		for !isDone.Load() {
			chunk := make([]byte, 1+random.Uint64()%20_000)
			random.Read(chunk)
			sent <- chunk
			if _, err := c.Write(chunk); err != nil {
				t.Errorf("writing: %v", err)
				return
			}
		}
	})
	client.Go(func() {
		for want := range sent {
			got := make([]byte, len(want))
			if _, err := io.ReadFull(c, got); !t.Failed() && (err != nil || !bytes.Equal(got, want)) {
				t.Errorf("after %d chunks, the echo differs from what was sent, with the error %v", echoed.Load(), err)
			}
			echoed.Add(1)
		}
	})

	for _, s := range slices.Concat(gateways, gateways) {
		s.restart(t)
		before := echoed.Load()
		eventually(t, "the bytes flow again", func() bool { return echoed.Load() > before+20 || t.Failed() })
	}
	isDone.Store(true)
	client.Wait()
}

func TestConnectionOutlivesRestarts(t *testing.T) {
	for _, c := range []struct{ name, transport, tables string }{
		{"packet mode", "quic", ""},
		{"split mode", "quic", "[split]"},
		{"split mode over TCP", "tls", "[split]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			server, used := countingEcho(t)
			clients, broker, address := startSplitPair(t, server, c.transport, c.tables, c.tables)
			echoThroughRestarts(t, dial(t, address), broker, clients)
			if used.Load() != 1 {
				t.Errorf("the server has had %d connections, want 1", used.Load())
			}
			wantEcho(t, dial(t, address), []byte("a new connection"))
		})
	}
}

func (s *frontSites) dialTLS(t testing.TB, cfg *tls.Config) net.Conn {
	cfg.ServerName = "broker.test"
	cfg.RootCAs = s.ca.Pool()
	return tls.Client(dial(t, s.address), cfg)
}

func TestTerminatedTLSOutlivesRestarts(t *testing.T) {
	t.Run("at the hub", func(t *testing.T) {
		t.Parallel()
		s := startFront(t, echoServer(t), "")
		echoThroughRestarts(t, s.dialTLS(t, &tls.Config{MaxVersion: tls.VersionTLS12}), s.broker)
		if active := s.broker.g.Status().TLSServers[0].Stats.Active; active != 1 {
			t.Errorf("the server counts %d active sessions, want 1", active)
		}
	})
	t.Run("at the site", func(t *testing.T) {
		t.Parallel()
		s, device := startSiteTLS(t, echoServer(t), "[split]")
		echoThroughRestarts(t, s.dialTLS(t, device), s.clients)
	})
}

// parseChanged parses a configuration after replacing a part of it.
func parseChanged(t testing.TB, text, old, with string) *Config {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the configuration has no %q", old)
	}
	cfg, err := config.Parse([]byte(strings.Replace(text, old, with, 1)))
	must(t, err)
	return cfg
}

// The hub that a site prefers does not have its connections.
func TestRestartedSiteKeepsItsHub(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		u := startUserspaceGroup(t, "quic")
		preferred, other := u.settle()
		must(t, u.hubs[preferred].g.SetDraining(true))
		eventually(t, "the site has moved", func() bool { return u.g.Routes()[0].Peer == other })
		must(t, u.hubs[preferred].g.SetDraining(false))

		u.restart(t)
		if selected, _ := u.settle(); selected != other {
			t.Errorf("after its restart, the site uses the hub %s, want %s", selected, other)
		}
	})
}

func TestNewConfigurationDecidesOnSavedConnections(t *testing.T) {
	const atClients, atBroker = 0, 1
	for _, c := range []struct {
		name      string
		at        int
		old, with string
		why       string
	}{
		{"removed peer", atBroker, `name = "clients"`, `name = "another"`, "the peer has been removed"},
		{"narrower reach", atBroker, `name = "clients"`, "name = 'clients'\nreach = ['10.2.0.10:80']", "no longer permits"},
		{"narrower allowed", atBroker, "10.99.0.1/32", "10.99.0.2/32", "no longer permits"},
		{"split mode off", atBroker, "[split]", "", "split mode is off"},
		{"another backend", atBroker, `"10.2.0.10:1883" = "127.0.0.1:`, `"10.2.0.10:1883" = "127.0.0.2:`, "no table serves"},
		{"another forward", atClients, `to = "10.2.0.10:1883"`, `to = "10.2.0.11:1883"`, "no table serves"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var open atomic.Int64
			server := serveLoopback(t, func(c net.Conn) {
				open.Add(1)
				defer open.Add(-1)
				_, _ = io.Copy(c, c)
			})
			texts, address := userspaceTexts(t, server, "quic")
			gateways := [2]*site{atBroker: start(t, texts[atBroker]+"[split]")}
			gateways[atClients] = start(t, texts[atClients]+"[split]")
			waitUp(t, gateways[:]...)
			client := dial(t, address)
			wantEcho(t, client, []byte("hello"))

			s := gateways[c.at]
			log := s.resume(t, parseChanged(t, texts[c.at]+"[split]", c.old, c.with), s.leave(t))
			wantEnd(t, client)
			eventually(t, "the server's connection has ended", func() bool { return open.Load() == 0 })
			if !strings.Contains(log.String(), c.why) {
				t.Errorf("the log lacks %q:\n%s", c.why, log)
			}
		})
	}
}

func TestRevokedCertificateEndsItsSavedConnection(t *testing.T) {
	t.Parallel()
	s := startFront(t, echoServer(t), `client_ca = "DIR/ca.crt"`)
	list := filepath.Join(s.dir, "ca.crl")
	certtest.WriteFile(t, list, s.ca.Revoke(t, time.Now().Add(time.Hour)))
	cfg := new(*s.broker.g.cfg)
	cfg.TLS = slices.Clone(cfg.TLS)
	cfg.TLS[0].CRL = list

	// A changed table ends all of its connections.
	connect := func(c tls.Certificate) net.Conn {
		conn := s.dialTLS(t, &tls.Config{Certificates: []tls.Certificate{c}})
		wantEcho(t, conn, []byte("hello"))
		return conn
	}
	own := s.ca.Issue(t, certtest.Leaf{Name: "pump", Serial: 11})
	early := connect(own)
	s.broker.resume(t, cfg, s.broker.leave(t))
	wantEnd(t, early)

	// The chain must outlast a first restart, so that the second can check it.
	kept := connect(own)
	stolen := connect(s.ca.Issue(t, certtest.Leaf{Name: "valve", Serial: 12}))
	s.broker.restart(t)
	wantEcho(t, stolen, []byte("not yet revoked"))

	left := s.broker.leave(t)
	certtest.WriteFile(t, list, s.ca.Revoke(t, time.Now().Add(time.Hour), 12))
	s.broker.resume(t, cfg, left)
	wantEnd(t, stolen)
	wantEcho(t, kept, []byte("still here"))
}

func TestSavedConnectionNeedsItsSitesIdentity(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	broker := startTLSBroker(t, filepath.Join(dir, "ca.crt"), tls.RequireAnyClientCert,
		func(c *tls.Conn) { _, _ = io.Copy(c, c) })
	h := startIdentityHubFor(t, dir, broker, "[split]")
	holder := h.startSite("north")
	identitytest.Give(t, h.store, holder, "pump", time.Time{}, siteDevice)
	c := dial(t, h.sites["north"])
	wantEcho(t, c, []byte("hello"))

	h.restart(t)
	wantEcho(t, c, []byte("again"))

	left := h.leave(t)
	must(t, os.RemoveAll(string(h.store)))
	log := h.resume(t, h.g.cfg, left)
	wantEnd(t, c)
	if want := "may no longer use its identity"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %q:\n%s", want, log)
	}
}

// The state has the backlogs and the secrets of all connections, and no budget accounts for it.
func TestResumedConnectionDoesNotHoldTheState(t *testing.T) {
	t.Parallel()
	_, broker, address := startSplitPair(t, echoServer(t), "quic", "[split]", "[split]")
	c := dial(t, address)
	wantEcho(t, c, []byte("hello"))

	left := broker.leave(t)
	g, err := (&Gateway{handover: left}).open(broker.g.cfg, new(logtest.Buffer).Logger(), nil, broker.g.network)
	must(t, err)
	encoded := weak.Make(&left.State[0])
	relays := weak.Make(&g.previous.Relays[0])
	session := weak.Make(&g.previous.Peers[0])
	*broker = *runGateway(t, g)
	wantEcho(t, c, []byte("again"))

	runtime.GC()
	if encoded.Value() != nil || relays.Value() != nil || session.Value() != nil {
		t.Errorf("the gateway holds the encoded state: %v, its relays: %v, and its session: %v; want none",
			encoded.Value() != nil, relays.Value() != nil, session.Value() != nil)
	}
}

func TestUnusableStateIsLikeACrash(t *testing.T) {
	t.Parallel()
	_, broker, address := startSplitPair(t, echoServer(t), "quic", "[split]", "[split]")
	c := dial(t, address)
	wantEcho(t, c, []byte("hello"))

	left := broker.leave(t)
	left.State = left.State[:len(left.State)/2]
	log := broker.resume(t, broker.g.cfg, left)
	wantEnd(t, c)
	wantEcho(t, dial(t, address), []byte("again"))
	if want := "the state is damaged"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %q:\n%s", want, log)
	}
}

// The sockets of a network in memory cannot be saved. A long window holds the message when the restart begins.
func TestConnectionThatCannotBeSavedIsDeliveredAndClosed(t *testing.T) {
	for _, name := range []string{"site", "hub"} {
		runInMemory(t, name, func(t *memoryTest) {
			got := make(chan string, 1)
			server := serveLoopback(t, func(c net.Conn) {
				if _, err := io.CopyN(c, c, 1); err == nil {
					all, err := io.ReadAll(c)
					got <- fmt.Sprint(string(all), " ", err)
				}
			})
			const tables = "[split]\nwindow = '20s'"
			clients, broker, address := startSplitPair(t, server, "quic", tables, tables)
			c := dial(t, address)
			wantEcho(t, c, []byte("x"))
			_, err := io.WriteString(c, "last words")
			must(t, err)

			var closing sync.WaitGroup
			defer closing.Wait()
			closing.Go(func() {
				_, _ = io.Copy(io.Discard, c)
				c.Close()
			})
			map[string]*site{"site": clients, "hub": broker}[name].restart(t)
			if all := <-got; all != "last words <nil>" {
				t.Errorf("the server has read %q, want the message and a close", all)
			}
		})
	}
}
