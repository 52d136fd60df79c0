//go:build linux

package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// A ddsHost runs programs of Cyclone DDS.
type ddsHost struct {
	node *lab.Node
	// address is the host's address as the other host sees it, and general is added to that section of its configuration.
	address netip.Addr
	general string
}

// launch runs ddsperf with best-effort delivery. Its configuration is a recipe in which peer replaces the listed address.
func (h ddsHost) launch(t *testing.T, recipe string, peer ddsHost, args ...string) *lab.Process {
	config := strings.NewReplacer("10.2.0.10", peer.address.String(), "</General>", h.general+"</General>").Replace(recipe)
	command := append([]string{"CYCLONEDDS_URI=" + config, "stdbuf", "-oL", "ddsperf", "-u"}, args...)
	return lab.Launch(t, "ddsperf on "+h.node.Name, h.node.Command("env", command...))
}

var ddsHundredSamples = regexp.MustCompile(`size 200 total \d{3}`)

// wantSamples checks that two subscribers on one host both get the samples of a publisher on another.
func wantSamples(t *testing.T, recipe string, from, to ddsHost) {
	subscribers := []*lab.Process{to.launch(t, recipe, from, "sub"), to.launch(t, recipe, from, "sub")}
	for _, s := range subscribers {
		s.AwaitOutput("(self)")
	}
	from.launch(t, recipe, to, "pub", "100Hz", "size", "200")
	for _, s := range subscribers {
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(ddsHundredSamples.MatchString(s.Log.String()), "a subscriber lacks samples:\n"+s.Log.String())
		})
	}
}

// ddsRecipe returns the manual's configuration.
func ddsRecipe(t *testing.T) string {
	return lab.RepositoryFile(t, "examples/routing/cyclonedds.xml")
}

// ddsPrograms is the number of programs that the manual's configuration allows on a host.
const ddsPrograms = 32

// Cyclone DDS works with the manual's recipe. On the TUN interface it needs only the list of peers.
func TestDDS(t *testing.T) {
	lab.Parallel(t)
	recipe := ddsRecipe(t)
	start := func(t *testing.T, hubsPeer, sitesPeer string) (site, hub *lab.Site) {
		l := lab.New(t, 2)
		l.RequireProgram("ddsperf", "cyclonedds-tools")
		gateways := l.Configure(lab.TunnelOptions{Offload: true})
		gateways[0].ReplaceInConfig("allowed =", sitesPeer+"\nallowed =")
		gateways[1].ReplaceInConfig("allowed =", hubsPeer+"\nallowed =")
		l.StartAll(gateways...)
		return l.Clients(), l.Broker()
	}
	t.Run("between the LANs", func(t *testing.T) {
		site, hub := start(t, "", "")
		wantSamples(t, recipe, ddsHost{node: site.LAN, address: site.Host4}, ddsHost{node: hub.LAN, address: hub.Host4})
	})
	t.Run("as the last programs of a host", func(t *testing.T) {
		site, hub := start(t, "", "")
		from, to := ddsHost{node: site.LAN, address: site.Host4}, ddsHost{node: hub.LAN, address: hub.Host4}
		for i := range ddsPrograms - 2 {
			// With a tag of its own, a program takes an index, but spends no time on discovering the others.
			apart := strings.Replace(recipe, "</Discovery>", fmt.Sprintf("<Tag>%d</Tag></Discovery>", i), 1)
			to.launch(t, apart, from, "sub").AwaitOutput("(self)")
		}
		wantSamples(t, recipe, from, to)
	})
	t.Run("under a map", func(t *testing.T) {
		site, hub := start(t, "map = { '192.168.1.0/24' = '10.1.0.0/24' }", "")
		site.Router.IP("addr add 192.168.1.1/24 dev lan0", "route del "+site.Net4.String())
		site.LAN.IP("addr flush dev eth0", "addr add 192.168.1.10/24 dev eth0", "route replace default via 192.168.1.1")
		device := ddsHost{site.LAN, site.Host4, fmt.Sprintf("<ExternalNetworkAddress>%v</ExternalNetworkAddress>", site.Host4)}
		wantSamples(t, recipe, device, ddsHost{node: hub.LAN, address: hub.Host4})
	})
	t.Run("on the gateways", func(t *testing.T) {
		const reach, onTUN = "reach = ['gateway']", `<Interfaces><NetworkInterface name="sheaf0"/></Interfaces>`
		site, hub := start(t, reach, reach)
		onlyPeers := regexp.MustCompile(`<AllowMulticast>.*</AllowMulticast>`).ReplaceAllString(recipe, "")
		wantSamples(t, onlyPeers, ddsHost{site.Router, site.Tunnel4, onTUN}, ddsHost{hub.Router, hub.Tunnel4, onTUN})
	})
}

// TestBenchDDS measures what discovery costs with several limits of the participant index. It counts bytes for the
// duration in E2E_DDS.
func TestBenchDDS(t *testing.T) {
	if os.Getenv("E2E_DDS") == "" {
		t.Skip("a benchmark: see docs/development/benchmarks.md")
	}
	length, err := time.ParseDuration(os.Getenv("E2E_DDS"))
	if err != nil || length <= 0 {
		t.Fatal("E2E_DDS must be a duration, such as 4m")
	}
	const warmUp, month = 40 * time.Second, 30 * 24 * time.Hour
	labs := map[string]*lab.Lab{}
	for _, limit := range []int{9, ddsPrograms, 99} {
		recipe := strings.Replace(ddsRecipe(t), fmt.Sprintf(">%d<", ddsPrograms), fmt.Sprintf(">%d<", limit), 1)
		for _, way := range []string{"plain", "sheaf"} {
			for _, programs := range []int{1, 8} {
				labs[fmt.Sprintf("%d programs, limit %2d, %s", programs, limit, way)] = startIdleDDS(t, recipe, programs, way == "plain")
			}
		}
	}
	time.Sleep(warmUp)
	before := map[string]int{}
	for name, l := range labs {
		before[name] = l.SentBytes()
	}
	time.Sleep(length)
	for _, name := range slices.Sorted(maps.Keys(labs)) {
		perSecond := float64(labs[name].SentBytes()-before[name]) / length.Seconds()
		t.Logf("%s: %.0f MB a month", name, perSecond*month.Seconds()/1e6)
	}
}

// startIdleDDS runs programs that publish nothing on a host at the site, and one on a host at the hub.
func startIdleDDS(t *testing.T, recipe string, programs int, isPlain bool) *lab.Lab {
	l := lab.New(t, 2)
	l.RequireProgram("ddsperf", "cyclonedds-tools")
	l.PointToPoint(isPlain)
	if !isPlain {
		l.Tunnel(lab.TunnelOptions{Offload: true, Top: `profile = "metered"`})
	}
	site := ddsHost{node: l.Clients().LAN, address: l.Clients().Host4}
	hub := ddsHost{node: l.Broker().LAN, address: l.Broker().Host4}
	hub.launch(t, recipe, site, "sub").AwaitOutput("(self)")
	for range programs {
		site.launch(t, recipe, hub, "sub").AwaitOutput(": new\n")
	}
	return l
}
