package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"sheaf/internal/testbed/lab"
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

// Cyclone DDS works with the manual's recipe. On the TUN interface it needs only the list of peers.
func TestDDS(t *testing.T) {
	lab.Parallel(t)
	_, rest, _ := strings.Cut(lab.RepositoryFile(t, "docs/routing.md"), "```xml\n")
	recipe, _, _ := strings.Cut(rest, "```")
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
