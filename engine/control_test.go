package engine

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/control"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// lone starts a gateway whose peers never call, with a control socket.
func lone(t *testing.T) (*site, string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "control.sock")
	return loneWithControl(t, socket), socket
}

// loneWithControl is like lone, with the given value of the control key.
func loneWithControl(t testing.TB, control string) *site {
	t.Helper()
	dir := t.TempDir()
	newKey(t, filepath.Join(dir, "key"))
	return start(t, metricsKey(t)+fmt.Sprintf(`
key = %q
listen = "127.0.0.1:0"
control = %q
[terminate]
prefixes = ["10.2.0.0/24"]
[[peer]]
name = "a"
fingerprint = %q
allowed = ["10.1.0.0/16"]
[[peer]]
name = "b"
fingerprint = %q
allowed = ["10.1.7.0/24", "fd00::/16"]
`, filepath.Join(dir, "key"), control, newKey(t, filepath.Join(dir, "a")), newKey(t, filepath.Join(dir, "b"))))
}

// listed returns routes as text.
func listed(routes []status.Route) string {
	var list []string
	for _, r := range routes {
		list = append(list, fmt.Sprintf("{%v %s%s}", r.Prefix, r.Peer, r.Fault))
	}
	return fmt.Sprint(list)
}

func TestControl(t *testing.T) {
	s, socket := lone(t)
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("socket %v, %v", info, err)
	}
	c := NewClient(socket)
	ctx := t.Context()
	routes := func() string {
		t.Helper()
		r, err := c.Routes(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return listed(r)
	}
	before := "[{10.1.0.0/16 a} {10.1.7.0/24 b} {fd00::/16 b}]"
	if got := routes(); got != before {
		t.Errorf("routes %s", got)
	}
	r := status.Route{Prefix: netip.MustParsePrefix("10.3.0.0/24"), Peer: "b"}
	if err := c.AddRoute(ctx, r); err != nil {
		t.Fatal(err)
	}
	if got := routes(); !strings.Contains(got, "{10.3.0.0/24 b}") {
		t.Errorf("routes %s", got)
	}
	for _, bad := range []struct {
		r    status.Route
		want string
	}{
		{status.Route{Prefix: r.Prefix, Peer: "c"}, `no peer "c"; the gateway has a, b`},
		{status.Route{Prefix: r.Prefix, Peer: "a"}, `already routed to peer "b"`},
		{status.Route{Prefix: netip.MustParsePrefix("10.3.0.1/24"), Peer: "a"}, "not a network prefix"},
		{status.Route{Peer: "a"}, ""},
	} {
		if err := c.AddRoute(ctx, bad.r); err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%v: error %v, expected %q", bad.r, err, bad.want)
		}
	}
	if err := c.DelRoute(ctx, r); err != nil {
		t.Fatal(err)
	}
	if got := routes(); got != before {
		t.Errorf("routes %s", got)
	}
	if err := c.DelRoute(ctx, r); err == nil {
		t.Error("a route that is not there was removed")
	}
	stray := packettest.UDP("10.1.0.1", "10.9.0.1")
	s.g.path.inbound.deliver(s.g.path.peers.ByName("a"), tunnel.ClassMessages, [][]byte{stray, stray})
	st, err := c.Status(ctx)
	if st.Stack == nil || st.Stack.Stray != 2 || st.Stack.Terminal.Active != 0 {
		t.Errorf("the stack's status is %+v", st.Stack)
	}
	if err != nil || len(st.Peers) != 2 || st.Peers[0].Up || st.Fingerprint != s.g.live.key.Fingerprint().String() {
		t.Errorf("status %+v, %v", st, err)
	}

	// a second gateway leaves the first one's socket alone
	if _, err := New(s.g.cfg, s.g.log); err == nil || !strings.Contains(err.Error(), "another gateway is running") {
		t.Errorf("a second gateway: %v", err)
	}
	text := s.metrics(t)
	for _, want := range []string{`sheaf_peer_up{peer="a"} 0`, `sheaf_flushes_total{lane="messages",peer="b",reason="window"} 0`, `sheaf_bytes_total{direction="sent",layer="wire",peer="a"} 0`, `sheaf_wait_seconds_count{lane="bulk",peer="a"} 0`} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in the metrics:\n%s", want, text)
		}
	}

	s.stop()
	if _, err := c.Status(ctx); !errors.Is(err, control.ErrNotRunning) {
		t.Errorf("after the end: %v", err)
	}
}

// A peer is only sent what is behind it, by the longest prefix, and may only
// send from there.
func TestPrefixes(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := loneWithControl(t, "off")
		g := s.g
		packet := func(src, dst string) []byte {
			p := make([]byte, 20)
			p[0] = 0x45
			a, b := netip.MustParseAddr(src).As4(), netip.MustParseAddr(dst).As4()
			copy(p[12:], a[:])
			copy(p[16:], b[:])
			return p
		}
		for dst, want := range map[string]string{"10.1.0.1": "a", "10.1.7.1": "b", "10.4.0.1": ""} {
			got := ""
			if p := g.path.peers.ByAddr(netip.MustParseAddr(dst)); p != nil {
				got = p.NextHop.Name
			}
			if got != want {
				t.Errorf("%s lies behind %q, expected %q", dst, got, want)
			}
		}
		a := g.path.peers.ByName("a")
		g.path.inbound.deliver(a, tunnel.ClassMessages, [][]byte{packet("10.1.0.1", "10.2.0.1"), packet("10.9.0.1", "10.2.0.1"), {0x45}})
		if got := a.Refused.Source.Load(); got != 2 {
			t.Errorf("%d packets refused", got)
		}
	})
}

func TestUnknownPeerListsAtMostTen(t *testing.T) {
	for names, want := range map[string]string{"abcdefghij": "i, j", "abcdefghijk": "i, j, and 1 more"} {
		peers := map[string]string{}
		for _, name := range names {
			peers[string(name)] = ""
		}
		g, _ := hub(t, peers)
		if _, err := g.Ping(t.Context(), "x"); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%d peers: %v", len(peers), err)
		}
	}
}
