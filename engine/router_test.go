package engine

import (
	"crypto/tls"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/lane"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A sink is a Port that keeps what is written.
type sink struct{ packets [][]byte }

func (*sink) Read([][]byte, []int) (int, error) { return 0, nil }
func (*sink) BatchSize() int                    { return 1 }
func (*sink) Close() error                      { return nil }
func (s *sink) Write(packets [][]byte) error {
	for _, p := range packets {
		s.packets = append(s.packets, append([]byte(nil), p...))
	}
	return nil
}

// hub returns a gateway that has only a data path, with the given subnets by peer name.
func hub(t testing.TB, subnets map[string]string) (*Gateway, *sink) {
	t.Helper()
	out, cfg, log := &sink{}, &Config{}, slog.New(slog.DiscardHandler)
	e, err := newEnv(cfg, tunnel.Key{}, log, networkFor(nil))
	must(t, err)
	g := &Gateway{env: e}
	must(t, g.buildPath(newCurrentConfig(cfg, tunnel.Key{}, false, log), nil, out))
	g.routing = &routing{roster: new(routes.Roster), editor: routes.NewEditor(cfg, g.path.peers, nil, nil, log)}
	for name, list := range subnets {
		p := &peers.Peer{Name: name, Budget: g.memory.NewBudget(), Lanes: [...]*lane.Lane{idleLane(), idleLane()}}
		must(t, g.path.peers.Put(name, nil, p))
		must(t, p.Configure(cfg, &Peer{Reach: []string{"local", "peers"}}))
		for _, prefix := range prefixList(list) {
			must(t, g.AddRoute(status.Route{Prefix: prefix, Peer: name}))
		}
	}
	return g, out
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A site with two hubs accepts packets from both, and sends to whichever is the next hop.
func TestSourcesAndNextHop(t *testing.T) {
	g, _ := hub(t, map[string]string{"a": "", "b": "", "c": "10.2.0.0/16"})
	a, b, c := g.path.peers.ByName("a"), g.path.peers.ByName("b"), g.path.peers.ByName("c")
	incoming := packettest.UDP("10.2.0.10", "10.1.0.7")
	for next, want := range map[*peers.Peer]*lane.Lane{a: a.Lanes[0], b: b.Lanes[0], nil: nil} {
		must(t, g.path.peers.SetRoute(peers.Route{Prefix: netip.MustParsePrefix("10.2.0.0/24"), NextHop: next, Sources: []*peers.Peer{a, b}}))
		if g.path.outbound.selectLane(0, fromHost, syn(1)) != want {
			t.Errorf("wrong lane with routes %v", g.Routes())
		}
		if !passes(g, 0, a, incoming) || !passes(g, 0, b, incoming) || passes(g, 0, c, incoming) {
			t.Errorf("wrong sources with routes %v", g.Routes())
		}
	}
}

// The gateway may not have polled a peer's file since its last edit.
func TestEarlierEditOfPeerFileKeepsChangeOfRoute(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		h := startIdentityHub(t, tls.NoClientCert, "")
		h.startSite("north")
		path := filepath.Join(h.g.cfg.PeersDir, "north.toml")
		route := status.Route{Prefix: netip.MustParsePrefix("10.7.0.0/24"), Peer: "north"}
		isRoutedAfter := func(change func(status.Route) error, from, to string) bool {
			text, err := os.ReadFile(path)
			must(t, err)
			must(t, os.WriteFile(path+".new", []byte(strings.Replace(string(text), from, to, 1)), 0o644))
			must(t, os.Rename(path+".new", path))
			must(t, change(route))
			must(t, h.g.routing.roster.Sync("north"))
			return slices.Contains(h.g.Routes(), route)
		}
		if !isRoutedAfter(h.g.AddRoute, "", "# Plant 7\n") {
			t.Fatal("the added route is gone")
		}
		if isRoutedAfter(h.g.DelRoute, "allowed = [", "allowed = ['10.7.0.0/24', ") {
			t.Error("the removed route is back")
		}
	})
}
