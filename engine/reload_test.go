package engine

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/status"
)

// reload has a site take a configuration with some texts replaced, old and new in turn.
func (s *site) reload(t testing.TB, text string, replace ...string) error {
	t.Helper()
	cfg, err := config.Parse([]byte(strings.NewReplacer(replace...).Replace(text)))
	if err != nil {
		t.Fatal(err)
	}
	return s.g.Reload(cfg)
}

func (s *site) mustReload(t testing.TB, text string, replace ...string) {
	t.Helper()
	if err := s.reload(t, text, replace...); err != nil {
		t.Fatal(err)
	}
}

// shutOut holds that the clients' gateway is not connected to the broker's, and is refused.
func shutOut(t testing.TB, clients, broker *site) {
	t.Helper()
	for deadline := time.Now().Add(hangGuard); clients.g.Status().Peers[0].Cause != status.CauseRefused; time.Sleep(10 * time.Millisecond) {
		if p := broker.g.Status().Peers[0]; p.Connected || time.Now().After(deadline) {
			t.Fatalf("connected: %v; the other end says %s", p.Connected, clients.g.Status().Peers[0].Error)
		}
	}
}

// A connection lives through the steps that keygen --next prints.
func TestKeyRotation(t *testing.T) {
	for _, carrier := range []string{"quic", "tls"} {
		runInMemory(t, carrier, func(t *memoryTest) {
			texts, address := userspaceTexts(t, echoServer(t), carrier)
			broker, clients := start(t, texts[1]), start(t, texts[0])
			waitUp(t, clients, broker)
			c := dial(t, address)
			path := clients.g.cfg.Key
			old, next := clients.g.live.key.Fingerprint().String(), newKey(t, path+".next").String()
			want := func(fingerprint string, epochs uint64) {
				t.Helper()
				echo(t, c)
				waitUp(t, clients, broker)
				if p := broker.g.Status().Peers[0]; p.Fingerprint != fingerprint || p.Lanes[0].Epochs != epochs {
					t.Fatalf("%s in epoch %d, want %s in %d", p.Fingerprint, p.Lanes[0].Epochs, fingerprint, epochs)
				}
			}
			broker.mustReload(t, texts[1], `"`+old+`"`, fmt.Sprintf("[%q, %q]", old, next))
			want(old, 1)
			clients.mustReload(t, texts[0], path, path+".next")
			want(next, 2)
			broker.mustReload(t, texts[1], old, next)
			want(next, 2)
			clients.mustReload(t, texts[0]) // as a thief of the old key
			eventually(t, "the old connection ends", func() bool { return !broker.g.Status().Peers[0].Connected })
			shutOut(t, clients, broker)
		})
	}
}

// A key is revoked although nothing else of the reload can be done, and that is said.
func TestRevocationComesFirst(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, _ := userspaceTexts(t, echoServer(t), "quic")
		broker, clients := start(t, texts[1]), start(t, texts[0])
		waitUp(t, clients, broker)
		if err := os.Remove(broker.g.cfg.Key); err != nil {
			t.Fatal(err)
		}
		other := newKey(t, filepath.Join(t.TempDir(), "key"))
		err := broker.reload(t, "keepalive = \"9s\"\nstall = \"3s\""+texts[1], clients.g.live.key.Fingerprint().String(), other.String())
		if !errors.Is(err, ErrInPart) || !errors.Is(err, os.ErrNotExist) || !strings.HasSuffix(err.Error(), "restart the gateway to change stall, keepalive") {
			t.Error(err)
		}
		shutOut(t, clients, broker)
	})
}

func TestPeersComeAndGo(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		broker, clients := start(t, texts[1]), start(t, texts[0])
		waitUp(t, clients, broker)
		c := dial(t, address)
		echo(t, c)
		theirs, other := clients.g.live.key.Fingerprint().String(), newKey(t, filepath.Join(t.TempDir(), "key")).String()
		broker.mustReload(t, texts[1], `"clients"`, `"heir"`, theirs, other)
		shutOut(t, clients, broker)
		if got := listed(broker.g.Routes()); got != "[{10.99.0.1/32 heir}]" || len(broker.g.Status().Peers) != 1 {
			t.Errorf("routes %s", got)
		}
		broker.mustReload(t, texts[1])
		waitUp(t, clients, broker)
		echo(t, c)
		err := broker.reload(t, texts[1], `"clients"`, `"itself"`, theirs, broker.g.live.key.Fingerprint().String())
		if p := broker.g.Status().Peers[0]; err == nil || errors.Is(err, ErrInPart) || p.Name != "clients" || !p.Up {
			t.Errorf("a reload that fails: %v, and then %s is up: %v", err, p.Name, p.Up)
		}
	})
}

func TestReloadOfRoutesAndBounds(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := loneWithControl(t, "off")
		cfg := *s.g.cfg
		cfg.Peers = append([]Peer(nil), cfg.Peers...)
		cfg.Peers[0].Allowed = Prefixes{{Prefix: netip.MustParsePrefix("10.8.0.0/16")}}
		cfg.Peers[0].Reach, cfg.Rate.Packets = []string{"peers"}, 7
		if err := s.g.Reload(&cfg); err != nil {
			t.Fatal(err)
		}
		if got := listed(s.g.Routes()); got != "[{10.1.7.0/24 b} {10.8.0.0/16 a} {fd00::/16 b}]" {
			t.Errorf("routes %s", got)
		}
		if a := s.g.path.peers.ByName("a"); !passes(s.g, 0, a, packettest.UDP("10.8.0.1", "10.1.7.1")) || a.Meter.Rate().Packets != 7 {
			t.Errorf("reach %+v, rate %+v", a.Reach.Load(), a.Meter.Rate())
		}
	})
}

func TestOneOrTwoFingerprints(t *testing.T) {
	var f [3]string
	for i := range f {
		f[i] = newKey(t, filepath.Join(t.TempDir(), "key")).String()
	}
	for _, tt := range []struct {
		list Fingerprints
		ok   bool
	}{{nil, false}, {f[:1], true}, {f[:2], true}, {f[:3], false}, {Fingerprints{f[0], f[0]}, false}, {Fingerprints{f[0], "x"}, false}} {
		if _, err := tt.list.Parse(); (err == nil) != tt.ok {
			t.Errorf("parsing %q gives %v, want success: %v", tt.list, err, tt.ok)
		}
	}
}

// The tunnel and the data path find the same peer, also after two peers have exchanged their keys.
func TestOneRegistry(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := loneWithControl(t, "off")
		g, cfg := s.g, *s.g.cfg
		a, address := g.path.peers.ByName("a"), netip.MustParseAddr("10.1.0.1")
		key := g.path.tunnel.Peer("b").Status().Fingerprint
		cfg.Peers = slices.Clone(cfg.Peers)
		cfg.Peers[0].Fingerprint, cfg.Peers[1].Fingerprint = cfg.Peers[1].Fingerprint, cfg.Peers[0].Fingerprint
		must(t, g.Reload(&cfg))
		if g.path.peers.ByKey(key) != a || g.path.peers.ByAddr(address).NextHop != a || g.path.tunnel.Peer("a") != a.Tunnel {
			t.Error("the indexes disagree about peer a")
		}
		cfg.Peers = cfg.Peers[1:]
		must(t, g.Reload(&cfg))
		if g.path.peers.ByKey(key) != nil || g.path.peers.ByAddr(address) != nil || g.path.tunnel.Peer("a") != nil {
			t.Error("a removed peer is still found")
		}
	})
}
