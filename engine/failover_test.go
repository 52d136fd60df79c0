package engine

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A userspaceGroup is a site with the hubs "a" and "b", which terminate its connections.
type userspaceGroup struct {
	*site
	t       testing.TB
	hubs    map[string]*site
	forward string
	// head is the site's configuration without its peers, and tables holds those.
	head   string
	tables map[string]string
}

func startUserspaceGroup(t testing.TB, transport string) *userspaceGroup {
	return startUserspaceGroupWith(t, transport, "")
}

// startUserspaceGroupWith gives all three gateways further top-level keys.
func startUserspaceGroupWith(t testing.TB, transport, keys string) *userspaceGroup {
	u := &userspaceGroup{t: t, hubs: map[string]*site{}, tables: map[string]string{}, forward: networkOf(t).Free()}
	dir, server := t.TempDir(), echoServer(t)
	common := func(name string) string {
		return fmt.Sprintf("key = %q\ncontrol = 'off'\ncarrier = [%q]\n", filepath.Join(dir, name), transport) + keys
	}
	siteKey := newKey(t, filepath.Join(dir, "site"))
	for _, name := range []string{"a", "b"} {
		key, listen := newKey(t, filepath.Join(dir, name)), networkOf(t).Free()
		u.hubs[name] = start(t, common(name)+fmt.Sprintf(`listen = %q
peer = [{name = "site", fingerprint = %q, allowed = "10.99.0.1/32"}]
terminate = {prefixes = ["10.2.0.10/32"], map = {"10.2.0.10:1883" = %q}}
health = {connect = %[3]q, timeout = "1m"}`, listen, siteKey, server))
		u.tables[name] = fmt.Sprintf("[[peer]]\nname = %q\ngroup = 'hubs'\nfingerprint = %q\nendpoint = %q\nallowed = ['10.2.0.0/24']\n", name, key, listen)
	}
	u.head = common("site") + fmt.Sprintf("address = '10.99.0.1'\nforward = [{from = 'tcp:%s', to = '10.2.0.10:1883'}]\n", u.forward)
	u.site = start(t, u.head+u.tables["a"]+u.tables["b"])
	return u
}

// settle waits until one hub is up and the other on standby.
func (u *userspaceGroup) settle() (selected, spare string) {
	u.t.Helper()
	eventually(u.t, "one hub is selected", func() bool {
		peers := u.g.Status().Peers
		if peers[1].Up {
			slices.Reverse(peers)
		}
		selected, spare = peers[0].Name, peers[1].Name
		return peers[0].Up && peers[1].Standby() && u.g.Routes()[0].Peer == selected
	})
	return selected, spare
}

// connect returns a connection that has carried an echo.
func (u *userspaceGroup) connect() net.Conn {
	u.t.Helper()
	c := dial(u.t, u.forward)
	must(u.t, c.SetDeadline(time.Now().Add(hangGuard)))
	_, err := io.WriteString(c, "x")
	must(u.t, err)
	_, err = c.Read(make([]byte, 1))
	must(u.t, err)
	return c
}

func (u *userspaceGroup) reload(tables string) {
	u.t.Helper()
	cfg, err := config.Parse([]byte(u.head + tables))
	must(u.t, err)
	must(u.t, u.g.Reload(cfg))
}

func TestDrainResetsConnectionsThatEndInTheHub(t *testing.T) {
	for _, transport := range []string{"quic", "tls"} {
		runInMemory(t, transport, func(t *memoryTest) {
			u := startUserspaceGroup(t, transport)
			if u.g.SetDraining(true) == nil {
				t.Error("a gateway that does not listen was drained")
			}
			for range 2 {
				selected, spare := u.settle()
				hub, idle := controller{u.hubs[selected].g}, u.connect()
				must(t, hub.SetDraining(true))
				if err := hub.Ready(); !errors.Is(err, tunnel.ReasonDraining) || !hub.Status().Draining {
					t.Errorf("readiness during a drain: %v", err)
				}
				if _, err := idle.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
					t.Fatalf("the idle client was not reset: %v", err)
				}
				if now, _ := u.settle(); now != spare {
					t.Fatalf("the site still uses %s", now)
				}
				must(t, hub.SetDraining(false))
				eventually(t, "the hub is ready", func() bool { return hub.Ready() == nil })
			}
		})
	}
}

func TestReloadChangesAGroup(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		u := startUserspaceGroup(t, "quic")
		first, second := u.settle()
		extra := netip.MustParsePrefix("10.3.0.0/24")
		wantRoutes := func(want ...string) {
			t.Helper()
			var got []string
			for r := range u.g.path.peers.Routes {
				got = append(got, fmt.Sprint(r.NextHop.Name, len(r.Sources)))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("next hops and numbers of sources: got %v, want %v", got, want)
			}
		}
		must(t, u.g.AddRoute(status.Route{Prefix: extra, Peer: second}))
		wantRoutes(first+"2", first+"2")

		u.reload(u.tables[first] + strings.Replace(u.tables[second], "/24'", "/24', '10.3.0.0/24'", 1))
		wantRoutes(first+"2", second+"1")

		u.reload(u.tables[second])
		wantRoutes(second + "1")
		waitUp(t, u.site)
		u.connect()

		u.reload(u.tables[first] + u.tables[second]) // The preferred hub does not displace a working one.
		wantRoutes(second + "2")

		u.reload(strings.ReplaceAll(u.tables[second]+strings.Replace(u.tables[first], "10.2.", "10.3.", 1), "group = 'hubs'", ""))
		wantRoutes(second+"1", first+"1")
		waitUp(t, u.site)
	})
}
