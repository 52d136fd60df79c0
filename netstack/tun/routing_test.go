//go:build linux

package tun

import (
	"errors"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
)

const testFallback = 0x7F000001

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// routeOf returns the interface that "ip route get" chooses, or "refused".
func routeOf(query string) string {
	out, _ := exec.Command("ip", strings.Fields("route get "+query)...).CombinedOutput()
	if _, rest, ok := strings.Cut(string(out), " dev "); ok {
		return strings.Fields(rest)[0]
	}
	if strings.Contains(string(out), "No route to host") {
		return "refused"
	}
	return string(out)
}

func wantRoute(t *testing.T, want string, queries ...string) {
	t.Helper()
	for _, query := range queries {
		if got := routeOf(query); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
}

// openSite creates a host with a LAN, a WAN with default routes, and the interface sheaf0.
func openSite(t *testing.T) *Interface {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	openTestTUN(t, Config{Name: "lan", Addresses: nettest.Prefixes("10.1.0.1/24", "fd01::1/64")})
	openTestTUN(t, Config{Name: "wan", Addresses: nettest.Prefixes("192.0.2.2/24", "2001:db8::2/64")})
	ipCommand(t, "route add default via 192.0.2.1", "route add default via 2001:db8::1")
	return openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Fallback: testFallback})
}

func sitePrefix(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(128 + i>>8), byte(i), 0}), 24)
}

func TestWithdrawnRouteIsRefused(t *testing.T) {
	d := openSite(t)
	d.standby = true
	for _, p := range nettest.Prefixes("10.2.0.0/24", "fd02::/64") {
		host := p.Addr().Next().String()
		must(t, d.AddRoute(p))
		wantRoute(t, "refused", host)
		must(t, d.SetInstalled(p, true), d.SetInstalled(p, true))
		wantRoute(t, "sheaf0", host)
		must(t, d.SetInstalled(p, false))
		wantRoute(t, "refused", host)
		awaitNoFaults(t, d, 0)
		must(t, d.DelRoute(p))
		wantRoute(t, "wan", host)
		if err := d.SetInstalled(p, true); !errors.Is(err, ErrNoRoute) {
			t.Errorf("installing a deleted route: %v", err)
		}
	}
}

func TestKeepFinishesFailedInstall(t *testing.T) {
	d, p := openSite(t), sitePrefix(0)
	must(t, d.AddRoute(p), d.SetInstalled(p, false))
	keep(t, d)
	ipCommand(t, "route add 10.128.0.0/24 dev wan")
	if err := d.SetInstalled(p, true); !errors.Is(err, unix.EEXIST) {
		t.Errorf("got %v, want EEXIST", err)
	}
	ipCommand(t, "route del 10.128.0.0/24 dev wan")
	awaitNoFaults(t, d, 20*time.Second)
	wantRoute(t, "sheaf0", "10.128.0.1")
}

func TestSupernets(t *testing.T) {
	d := openSite(t)
	all := nettest.Prefixes("10.0.0.0/8", "0.0.0.0/1", "0.0.0.0/0", "::/0")
	for _, p := range all {
		must(t, d.AddRoute(p))
	}
	must(t, d.DelRoute(all[1])) // The default route still needs this half.
	ipCommand(t, "route add 10.1.5.0/24 via 10.1.0.2")
	remote, local := []string{"10.2.0.1", "100.64.0.1", "203.0.113.1", "2001:db8:1::1", "fd02::1"}, []string{"10.1.0.9", "10.1.5.9", "fd01::9"}
	wantRoute(t, "sheaf0", remote...)
	wantRoute(t, "lan", local...)
	awaitNoFaults(t, d, 0)
	must(t, d.Close())
	_, err := DropFallbacks(testFallback, all)
	wantRoute(t, "refused", remote...)
	wantRoute(t, "lan", local...)
	_, err2 := DropFallbacks(testFallback, nil)
	must(t, err, err2)
	wantRoute(t, "wan", remote...)
}

// A routing daemon changes its routes meanwhile, as it does when there is a second hub.
func TestRouteChangesListNothing(t *testing.T) {
	d := openSite(t)
	d.standby = true
	daemon := openTestTUN(t, Config{Metric: 20})
	must(t, d.host.update())
	const sites = 500
	before := d.kernel.seq
	for i := range sites {
		p := sitePrefix(i)
		must(t, daemon.AddRoute(p), d.AddRoute(p), d.SetInstalled(p, true), d.SetInstalled(p, false))
	}
	awaitNoFaults(t, d, 0)
	if got := d.kernel.seq - before; got != 3*sites+1 {
		t.Errorf("%d requests, want three for each site and one listing for the faults", got)
	}
	h, err := OpenHost(d)
	must(t, err, d.SetInstalled(sitePrefix(0), true))
	defer h.Close()
	events := routeSocket{fd: h.source.(*netlinkHost).events.GetFd(), buffer: make([]byte, maxDatagram)}
	events.pending(func(m syscall.NetlinkMessage) {
		if r, _ := parseRoute(m.Data); r.prefix == sitePrefix(0) {
			t.Error("the interface's own change woke the Host")
		}
	})
}

func TestIndexFollowsKernel(t *testing.T) {
	d := openSite(t)
	other := openTestTUN(t, Config{Name: "other", Metric: 20})
	must(t, unix.SetsockoptInt(d.host.events.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 4096))
	for i := range 100 { // Most of these announcements are lost.
		must(t, other.AddRoute(sitePrefix(i)))
	}
	if err := d.AddRoute(sitePrefix(99)); !errors.As(err, new(*OverlapError)) {
		t.Errorf("got %v, want an overlap", err)
	}
	ipCommand(t, "link set other down") // The routes vanish without an announcement.
	must(t, d.AddRoute(sitePrefix(99)))
}

func FuzzParseRoute(f *testing.F) {
	f.Add(fallbackRoute(netip.MustParsePrefix("fd02::/64"), testFallback).message())
	f.Add(appendAttribute(new(Interface).subnet(sitePrefix(1)).message(), unix.RTA_MULTIPATH, []byte{8, 0, 0xFF, 0, 1, 0, 0, 0}))
	f.Fuzz(func(t *testing.T, m []byte) {
		if r, ok := parseRoute(m); ok {
			if again, _ := parseRoute(r.message()); again != r {
				t.Errorf("got %+v, want %+v", again, r)
			}
		}
	})
}

func BenchmarkTenThousandRoutes(b *testing.B) {
	for b.Loop() {
		nettest.EnterNamespace(b)
		d, err := Open(Config{Fallback: testFallback})
		must(b, err)
		start := time.Now()
		for i := range 10_000 {
			must(b, d.AddRoute(sitePrefix(i)))
		}
		added := time.Now()
		_, err = d.Faults()
		b.ReportMetric(added.Sub(start).Seconds(), "s/start")
		b.ReportMetric(time.Since(added).Seconds(), "s/status")
		must(b, err, d.Close())
	}
}
