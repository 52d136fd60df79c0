package refusal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/enrol"
	"sheaf/tunnel"
)

var prefix = netip.MustParsePrefix

func prefixes(list string) (all []netip.Prefix) {
	for s := range strings.FieldsSeq(list) {
		all = append(all, prefix(s))
	}
	return all
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// A gateway runs a Guard, and stands in for its kernel.
type gateway struct {
	*Guard
	t      *testing.T
	faulty atomic.Bool
	stop   func()

	mu     sync.Mutex
	routes map[netip.Prefix]bool
}

type kernel struct{ *gateway }

func (k kernel) Refuse(p netip.Prefix) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p.Addr().Is6() {
		return errors.New("IPv6 is disabled")
	}
	k.routes[p] = true
	return nil
}

func (k kernel) Release(p netip.Prefix) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.routes, p)
	return nil
}

// start starts a gateway whose peer "a" has the routed prefixes. It must run in a synctest bubble.
func start(t *testing.T, path, routed, leftovers string, prepare ...func(*Guard)) *gateway {
	t.Helper()
	guard, err := Open(path, slog.New(slog.DiscardHandler))
	must(t, err)
	for _, f := range prepare {
		f(guard)
	}
	g := &gateway{Guard: guard, t: t, routes: map[netip.Prefix]bool{}}
	for _, p := range prefixes(routed) {
		g.Add(p, "a")
	}
	g.Start(kernel{g}, prefixes(routed), prefixes(leftovers))
	ctx, cancel := context.WithCancel(t.Context())
	go g.Run(ctx, g.faulty.Load)
	g.stop = func() { cancel(); synctest.Wait() }
	t.Cleanup(g.stop)
	synctest.Wait()
	return g
}

// want checks the kernel's routes, and that the list agrees with them.
func (g *gateway) want(list string) {
	g.t.Helper()
	synctest.Wait()
	var listed []netip.Prefix
	for _, r := range g.List() {
		listed = append(listed, r.Prefix)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if got := slices.SortedFunc(maps.Keys(g.routes), netip.Prefix.Compare); !slices.Equal(got, prefixes(list)) || !slices.Equal(got, listed) {
		g.t.Errorf("the kernel refuses %v and the list has %v, want [%s]", got, listed, list)
	}
}

func inBubble(t *testing.T, test func(t *testing.T, path string)) {
	synctest.Test(t, func(t *testing.T) { test(t, filepath.Join(t.TempDir(), "state", "subnets")) })
}

func TestRemovedSubnetIsRefusedForADay(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		g := start(t, path, "10.1.0.0/24 10.2.0.0/24", "")
		g.want("")
		g.Remove(prefix("10.1.0.0/24"))
		g.want("10.1.0.0/24")
		if got := fmt.Sprint(g.List()[0].Reason, " ", g.List()[0].Peer, " ", time.Until(g.List()[0].Until)); got != "removed a 24h0m0s" {
			t.Errorf("the refusal's reason, peer and time are %q, want \"removed a 24h0m0s\"", got)
		}
		time.Sleep(time.Hour)
		g.stop()

		// The host reboots, and the other subnet is deleted from the configuration meanwhile.
		time.Sleep(22 * time.Hour)
		g = start(t, path, "", "")
		time.Sleep(time.Hour - 1)
		g.want("10.1.0.0/24 10.2.0.0/24")
		time.Sleep(sweepInterval)
		g.want("10.2.0.0/24")
		g.stop()
		start(t, path, "", "").want("10.2.0.0/24")
	})
}

func TestNothingExpiresWhileAPeerFileIsBad(t *testing.T) {
	inBubble(t, func(t *testing.T, _ string) {
		g := start(t, "", "", "10.1.0.0/24")
		g.faulty.Store(true)
		time.Sleep(holdTime + time.Hour)
		g.want("10.1.0.0/24")
		g.faulty.Store(false)
		time.Sleep(holdTime)
		g.want("")
	})
}

func TestRefusalYieldsToPeers(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		g := start(t, path, "10.1.0.0/24", "10.1.0.0/24 10.3.0.0/24 0.0.0.0/1")
		g.want("10.3.0.0/24")
		for _, step := range [][3]string{ // Each has a prefix to add, one to remove, and the result.
			{"10.1.0.0/16", "10.1.0.0/24", "10.3.0.0/24"},
			{"10.1.7.0/24", "10.1.0.0/16", "10.1.0.0/16 10.1.0.0/24 10.3.0.0/24"},
			{"10.3.0.0/24", "10.9.0.0/24", "10.1.0.0/16 10.1.0.0/24"},
			{"0.0.0.0/0", "10.3.0.0/24", ""},
			{"10.1.0.0/16", "0.0.0.0/0", "10.3.0.0/24"},
		} {
			g.Add(prefix(step[0]), "b")
			g.Remove(prefix(step[1]))
			g.want(step[2])
		}
	})
}

func TestRouteThatTheKernelRejectsIsNotListed(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) { start(t, path, "", "fd01::/64 10.1.0.0/24").want("10.1.0.0/24") })
}

func TestRelease(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		g := start(t, path, "10.1.0.0/24", "10.2.0.0/24")
		wantError(t, g.Release(prefix("10.1.0.0/24")), "is routed into the tunnel")
		wantError(t, g.Release(prefix("10.2.0.0/25")), "not a refused subnet")
		wantError(t, (*Guard)(nil).Release(prefix("10.2.0.0/24")), "not a refused subnet")
		must(t, g.Release(prefix("10.2.0.0/24")))
		g.want("")
		start(t, path, "10.1.0.0/24", "").want("")
	})
}

func TestOldestSubnetsYieldAtTheLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		g := start(t, path, "10.1.0.0/24 10.2.0.0/24 10.3.0.0/24 10.4.0.0/24", "")
		g.Guard.mu.Lock()
		g.limit = 2
		g.Guard.mu.Unlock()
		for _, step := range [][2]string{{"10.2.0.0/24", "10.2.0.0/24"}, {"10.1.0.0/24", "10.1.0.0/24 10.2.0.0/24"}, {"10.3.0.0/24", "10.1.0.0/24 10.3.0.0/24"}} {
			g.Remove(prefix(step[0]))
			time.Sleep(sweepInterval)
			g.want(step[1])
		}
	})
}

func TestEnrolmentRanges(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		dir := t.TempDir()
		key, err := tunnel.GenerateKey()
		must(t, err)
		must(t, key.Save(filepath.Join(dir, "key")))
		cfg, err := config.Parse(fmt.Appendf(nil, `key = "%s/key"
listen = ":4747"
peers_dir = "%[1]s/peers"
tun.address = "10.99.0.1/16"
enrol = {directory = "%[1]s/invitations", endpoint = "192.0.2.1:4747", pool = "10.99.0.0/16", routes = "10.2.0.0/24"}`, dir))
		must(t, err)
		g := start(t, path, "", "")
		g.Configure(cfg.Enrol)
		g.want("10.99.0.0/16")
		token, err := enrol.Invite(cfg, nil, nil, enrol.Invitation{
			Name: "pump", Uses: 2, Expires: time.Now().Add(time.Hour), Subnets: prefixes("192.168.1.0/24"), Map: prefixes("10.128.0.0/16"),
		})
		must(t, err)
		time.Sleep(pollInterval)
		g.want("10.99.0.0/16 10.128.0.0/16")
		wantError(t, g.Release(prefix("10.99.0.0/16")), "is the enrolment pool")
		wantError(t, g.Release(prefix("10.128.0.0/16")), "--revoke "+token.ID())

		must(t, os.RemoveAll(cfg.Enrol.Directory))
		g.stop()
		time.Sleep(365 * holdTime)
		g = start(t, path, "", "")
		g.Configure(cfg.Enrol)
		g.Configure(nil)
		g.want("10.99.0.0/16 10.128.0.0/16")
		g.stop()
		time.Sleep(holdTime)
		g = start(t, path, "", "")
		g.want("10.128.0.0/16")
		must(t, g.Release(prefix("10.128.0.0/16")))
		g.want("")
	})
}

func TestLANIsSparedOnlyWhenASubnetIsRemoved(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		lan := prefix("10.1.0.0/16")
		spareLAN := func(g *Guard) { g.SpareLANs(func(p netip.Prefix) bool { return lan.Overlaps(p) }) }
		g := start(t, path, "10.1.0.0/24 10.2.0.0/24 10.2.1.0/24 10.2.2.0/24", "", spareLAN)
		g.Remove(prefix("10.1.0.0/24"))
		g.Remove(prefix("10.2.0.0/24"))
		g.want("10.2.0.0/24")
		g.stop()

		// While the gateway is stopped, the host moves to another network, and one more subnet is removed.
		lan = prefix("10.2.0.0/16")
		g = start(t, path, "10.2.2.0/24", "10.2.0.0/24 10.2.1.0/24 10.2.9.0/24 10.3.0.0/24", spareLAN)
		g.want("10.2.0.0/24 10.3.0.0/24")
	})
}

// A stored record may list a declined route as a removed subnet.
func TestStrayThatConflictsWithTheHostIsReleased(t *testing.T) {
	inBubble(t, func(t *testing.T, path string) {
		const removed, recorded, leftover, harmless = "10.1.0.0/16", "10.2.0.0/16", "10.3.0.0/16", "172.16.0.0/24"
		g := start(t, path, removed, recorded)
		g.Remove(prefix(removed))
		g.want(removed + " " + recorded)
		g.stop()

		g = start(t, path, "", leftover+" "+harmless)
		g.ReleaseStrays(prefix("10.0.0.0/8").Overlaps)
		g.want(removed + " " + harmless)
		g.stop()
		start(t, path, "", "").want(removed + " " + harmless)
	})
}
