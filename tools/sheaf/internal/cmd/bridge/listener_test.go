//go:build linux

package bridge

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"sheaf/engine/host/hostnet"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

const (
	nonlocalBind = "/proc/sys/net/ipv4/ip_nonlocal_bind"
	firstInstall = "--install --device-password-file @/pw"
)

// newRouter returns a site with one LAN, and with private addresses on interfaces that have no devices.
func newRouter(t *testing.T, changes files) *fixture {
	f := newFixture(t, changes)
	f.host.Interfaces = map[netip.Addr]hostnet.Interface{}
	f.attach("10.1.0.1/24", hostnet.Interface{Name: "lan0"})
	f.attach("192.168.8.100/24", hostnet.Interface{Name: "wan0"})
	f.attach("192.168.9.100/24", hostnet.Interface{Name: "wan1"})
	f.attach("172.17.0.1/16", hostnet.Interface{Name: "docker0"})
	f.attach("10.99.0.2/16", hostnet.Interface{Name: "sheaf0", IsPointToPoint: true})
	route := func(prefix, name string) hostnet.Entry {
		return hostnet.Entry{Prefix: netip.MustParsePrefix(prefix), Interface: name}
	}
	f.host.Network = func() (*hostnet.Network, error) {
		return &hostnet.Network{
			Routes:      []hostnet.Entry{route("0.0.0.0/0", "wan0"), route("10.5.0.0/24", "lan0")},
			OtherRoutes: []hostnet.Entry{route("0.0.0.0/0", "wan1")},
		}, nil
	}
	return f
}

func (f *fixture) attach(address string, i hostnet.Interface) {
	own := netip.MustParsePrefix(address)
	f.host.Attached = append(f.host.Attached, own)
	f.host.Interfaces[own.Addr()] = i
}

func wantListeners(t *testing.T, text, want string) {
	t.Helper()
	got := regexp.MustCompile(`(?m)^listener .*`).FindAllString(text, -1)
	if got := strings.ReplaceAll(strings.Join(got, ", "), "listener ", ""); got != want {
		t.Errorf("the listeners are %q, want %q", got, want)
	}
}

func TestNewListenerServesLoopbackAndTheLANs(t *testing.T) {
	for name, c := range map[string]struct{ lans, line, want, warning string }{
		"guessed":              {want: ", 1883 10.1.0.1, 1883 10.6.0.1"},
		"invited":              {lans: "10.1.0.0/24", want: ", 1883 10.1.0.1"},
		"behind a router":      {lans: "10.5.0.0/24", want: ", 1883 10.1.0.1"},
		"invited with its WAN": {lans: "192.168.8.0/24", want: ", 1883 192.168.8.100"},
		"absent":               {lans: "10.7.0.0/24", warning: "serves only this host"},
		"partly absent":        {lans: "10.1.0.0/24 10.7.0.0/24", want: ", 1883 10.1.0.1", warning: "no address for the LAN 10.7.0.0/24"},
		"named":                {line: "--listen 10.7.0.1,fd07::1 --listen 127.0.0.1", want: ", 1883 10.7.0.1, 1883 fd07::1"},
	} {
		t.Run(name, func(t *testing.T) {
			config := strings.Replace(siteConfig(tun, "10.2.0.10:1883", ""), "LANs []", fmt.Sprintf("LANs [%s]", c.lans), 1)
			f := newRouter(t, files{siteFile: config})
			f.attach("10.6.0.1/24", hostnet.Interface{Name: "lan1"})
			out := f.run(c.line, cli.ExitOK, c.warning)
			wantListeners(t, out, "1883 127.0.0.1"+c.want)
			if c.warning == "" && strings.Contains(out, "warning") {
				t.Errorf("want no warning in:\n%s", out)
			}
		})
	}
}

func TestInstalledListenerKeepsItsAddresses(t *testing.T) {
	f := newRouter(t, files{mosquitto.MainFile: debian, nonlocalBind: "0"})
	f.run(firstInstall+" --listen 0.0.0.0", cli.ExitFailing)
	f.run("--install", cli.ExitFailing)
	wantListeners(t, f.read(installed), "1883")
	if f.read(nonlocalBind) != "0" {
		t.Error("a listener on all addresses has changed ip_nonlocal_bind")
	}

	f.run("--install --listen 10.7.0.1", cli.ExitFailing)
	f.run("--install --out a/#", cli.ExitFailing)
	wantListeners(t, f.read(installed), "1883 127.0.0.1, 1883 10.7.0.1")
}

func TestListenerServesEveryNameOnLoopback(t *testing.T) {
	const debianHosts = "127.0.0.1\tlocalhost\n127.0.1.1\tgateway.example.net gateway\n::1 ip6-localhost\n"
	for name, c := range map[string]struct{ hosts, want string }{
		"Debian":        {debianHosts, ", 1883 127.0.1.1"},
		"several names": {"127.0.0.2 gateway # SUSE\n 127.0.0.2 broker\n127.1.2.3 mqtt", ", 1883 127.0.0.2, 1883 127.1.2.3"},
		"no such name":  {"#127.0.1.1 old\n127.0.1.2 # unnamed\n0.0.0.0 ads.example\n192.168.8.100 gateway\nnonsense here\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := newRouter(t, files{"/etc/hosts": c.hosts}).run("", cli.ExitOK)
			wantListeners(t, out, "1883 127.0.0.1"+c.want+", 1883 10.1.0.1")
		})
	}
}

func TestLoopbackListenersAreBounded(t *testing.T) {
	const limit = 16
	for _, count := range []int{limit, limit + 1} {
		var hosts strings.Builder
		for i := range count {
			fmt.Fprintf(&hosts, "127.0.0.%d name%[1]d\n", i+1)
		}
		out := newRouter(t, files{"/etc/hosts": hosts.String()}).run("", cli.ExitOK)
		if got := strings.Count(out, "listener 1883 127."); got != limit {
			t.Errorf("%d addresses get %d listeners, want %d", count, got, limit)
		}
	}
}

func TestRepeatedInstallAddsANewNameOnLoopback(t *testing.T) {
	f := newRouter(t, files{mosquitto.MainFile: debian, nonlocalBind: "0"})
	f.run(firstInstall, cli.ExitFailing)
	clitest.Must(t, os.WriteFile(f.host.File("/etc/hosts"), []byte("127.0.1.1 gateway\n"), 0o644))
	f.run("--install", cli.ExitFailing)
	wantListeners(t, f.read(installed), "1883 127.0.0.1, 1883 127.0.1.1, 1883 10.1.0.1")
}

func TestRepeatedInstallNoticesAChangedAddress(t *testing.T) {
	f := newRouter(t, files{mosquitto.MainFile: debian, nonlocalBind: "0"})
	f.run(firstInstall, cli.ExitFailing)
	f.host.Network = func() (*hostnet.Network, error) {
		return &hostnet.Network{Addresses: []hostnet.Entry{{Prefix: netip.MustParsePrefix("10.1.0.7/24"), Interface: "lan0"}}}, nil
	}
	f.run("--install", cli.ExitFailing, "listener is on 10.1.0.1, which this host does not have", "--listen")
}

func TestMosquittoCanStartBeforeTheLAN(t *testing.T) {
	f := newRouter(t, files{mosquitto.MainFile: debian, nonlocalBind: "0"})
	f.run(firstInstall, cli.ExitFailing)
	clitest.WantWords(t, f.read(hostsetup.SysctlFile), "net/ipv4/ip_nonlocal_bind=1")
	clitest.WantWords(t, f.read(nonlocalBind), "1")

	newRouter(t, files{mosquitto.MainFile: debian}).run(firstInstall, cli.ExitFailing, "cannot start before its LAN")
}

func TestBadListenFlag(t *testing.T) {
	for _, value := range []string{"lan0", "10.1.0.0/24", "10.1.0.1:1883", "fe80::1", "fd01::1%lan0", "224.0.0.1"} {
		newRouter(t, nil).run("--listen "+value, cli.ExitUnusable, "expected an address")
	}
	newRouter(t, files{mosquitto.MainFile: "listener 1885\n"}).run("--listen 10.1.0.1", cli.ExitUnusable, "leave out --listen")
}
