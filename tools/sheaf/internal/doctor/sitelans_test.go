package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

var (
	siteLAN, otherLAN = netip.MustParsePrefix("192.168.1.0/24"), netip.MustParsePrefix("192.168.2.0/24")
	siteDevice        = netip.MustParseAddr("192.168.1.10")
	hubBroker         = netip.MustParseAddrPort("10.2.0.10:1883")
)

// attach adds an interface that is up, with an address and the route to its network.
func (x *trial) attach(name, address string) {
	own := netip.MustParsePrefix(address)
	x.net.Interfaces = append(x.net.Interfaces, hostnet.Interface{Name: name, MTU: 1500, IsUp: true})
	x.net.Addresses = append(x.net.Addresses, hostnet.Entry{Prefix: own, Interface: name})
	x.net.Routes = append(x.net.Routes, hostnet.Entry{Prefix: own.Masked(), Interface: name})
}

// joinAsRouter makes up a running site that routes siteLAN. It has joined with some LANs, and the hub now has others.
func (x *trial) joinAsRouter(joined, atHub []netip.Prefix) {
	x.reaching("10.2.0.0/24", "")
	x.top("# The hub calls this site plant-7.\n" + clitest.JoinComment(strings.Trim(fmt.Sprint(joined), "[]"), "", ""))
	x.attach("lan0", "192.168.1.1/24")
	x.start()
	x.host.askHub = func(context.Context, string) (*enrol.Grant, error) {
		g := new(enrol.Grant)
		g.Name, g.Subnets = "plant-7", atHub
		return g, nil
	}
}

// report runs all checks, and returns the output.
func (x *trial) report() string {
	if x.status != nil {
		x.serveControl()
	}
	var out strings.Builder
	_ = x.doctor(x.T, &out).run(x.Context()) // The output has the result.
	return out.String()
}

func TestSiteComparesItsNetworksWithTheHubsLANs(t *testing.T) {
	const add = "sudo sheaf peer add-subnet plant-7 192.168.1.0/24 --map"
	own, other := []netip.Prefix{siteLAN}, []netip.Prefix{otherLAN}
	ownClient := func(x *trial) { x.status.Peers[0].Reached = &status.Client{Address: netip.MustParseAddr("10.99.0.1")} }
	unanswered := func(x *trial) {
		x.attach("lan1", "192.168.2.1/24")
		x.status.Peers[0].Symptoms.SilentThere = []status.SilentHost{{From: siteDevice}}
	}
	// The gateway has carried packets from otherLAN, and the host has had siteLAN for some time.
	carried := func(age time.Duration, clients ...status.Client) func(*trial) {
		return func(x *trial) {
			x.status.Uptime = time.Hour
			x.status.Peers[0].Devices = []status.Device{{Address: otherLAN.Addr().Next(), BytesSent: 1}}
			x.status.Peers[0].Clients = clients
			for i := range x.net.Addresses {
				x.net.Addresses[i].Age = age
			}
		}
	}
	connected := status.Client{Address: otherLAN.Addr().Next(), Age: time.Minute, Connected: true}
	formerClient := func(x *trial) { x.status.Peers[0].Reached = &status.Client{Address: siteDevice} }
	failToAsk := func(x *trial) {
		x.host.askHub = func(context.Context, string) (*enrol.Grant, error) { return nil, errors.New("no answer") }
	}
	for name, c := range map[string]struct {
		joined, atHub []netip.Prefix
		prepare       func(*trial)
		want          []string
	}{
		"a complete set-up asks nothing":   {own, own, failToAsk, []string{"ok LAN this site was set up for 192.168.1.0/24"}},
		"add-subnet was skipped":           {nil, nil, nil, []string{"warn LAN the hub does not know 192.168.1.0/24 on lan0", add, "DDS and OPC UA"}},
		"the clients run on the gateway":   {nil, nil, ownClient, []string{"skip LAN the hub does not know", add}},
		"the hub has the wrong LAN":        {other, other, ownClient, []string{"warn LAN", "remove-subnet plant-7 192.168.2.0/24 && " + add}},
		"a LAN behind another router":      {other, other, carried(61*time.Second+1, connected), []string{"ok LAN the hub has 192.168.2.0/24"}},
		"that LAN is idle":                 {other, other, carried(time.Hour + time.Second + 1), []string{"skip LAN not checked whether 192.168.2.0/24"}},
		"renumbered after traffic":         {other, other, carried(time.Hour + time.Second), []string{"warn LAN", add}},
		"renumbered during a connection":   {other, other, carried(61*time.Second, connected), []string{"warn LAN", add}},
		"removed at the hub after a login": {nil, nil, formerClient, []string{"warn LAN", add}},
		"a second LAN has a client":        {other, other, unanswered, []string{"warn LAN the hub does not know 192.168.1.0/24", add}},
		"the hub does not answer":          {nil, own, failToAsk, []string{"skip LAN not checked", "no answer"}},
	} {
		t.Run(name, func(t *testing.T) {
			x := &trial{T: t, fakeHost: newFakeHost(t)}
			x.joinAsRouter(c.joined, c.atHub)
			if c.prepare != nil {
				c.prepare(x)
			}
			clitest.WantWords(t, strings.Join(x.findings("site's LANs"), "\n"), c.want...)
		})
	}
}

func TestEachLANThatIsCutOffIsNamedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		atHub            []netip.Prefix
		cutOff, warnings int
	}{
		"the hub has the first LAN": {[]netip.Prefix{siteLAN}, 2, 0},
		"the hub has no LAN":        {nil, 3, 1},
		"the hub has a wrong LAN":   {[]netip.Prefix{netip.MustParsePrefix("192.168.9.0/24")}, 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			x := &trial{T: t, fakeHost: newFakeHost(t)}
			x.joinAsRouter(c.atHub, c.atHub)
			x.attach("lan1", "192.168.2.1/24")
			x.attach("lan1", "192.168.2.2/24")
			x.attach("lan2", "192.168.3.1/24")

			out := strings.Join(x.findings("site's LANs"), "\n")
			clitest.WantWords(t, out, "add-subnet plant-7 192.168.2.0/24", "add-subnet plant-7 192.168.3.0/24")
			if strings.Count(out, "does not know") != c.cutOff || strings.Count(out, "warn ") != c.warnings {
				t.Errorf("want %d LANs and %d warnings:\n%s", c.cutOff, c.warnings, out)
			}
		})
	}
}

func TestSkippedRefreshIsCheckedAgainstTheHubsLAN(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.joinAsRouter(nil, []netip.Prefix{siteLAN})
	x.outputs["nft list ruleset"] = nftChain("forward", "drop")
	_, end, _ := strings.Cut(x.report(), "start with: ")
	clitest.WantWords(t, end, "drops forwarded packets between 192.168.1.0/24 on lan0", "sudo sheaf join --refresh")
}

func TestLocalNetworkInsideARouteOfTheHub(t *testing.T) {
	for name, c := range map[string]struct {
		iface, route, want string
		lans               []netip.Prefix
		servers            []netip.AddrPort
	}{
		"an unknown bridge":        {iface: "br-1a2b", route: "10.2.0.0/24", want: "warn routes"},
		"containers":               {iface: "docker0", route: "10.2.0.0/24", want: "warn routes"},
		"the site's own LAN":       {iface: "lan1", route: "10.2.0.0/24", want: "own networks stay out of the tunnel, such as 10.2.0.0/25", lans: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/25")}},
		"a supernet":               {iface: "docker0", route: "10.0.0.0/8", want: "ok routes within"},
		"a supernet with a server": {iface: "docker0", route: "10.0.0.0/8", want: "which hides the server 10.2.0.10:1883", servers: []netip.AddrPort{hubBroker}},
	} {
		t.Run(name, func(t *testing.T) {
			x := &trial{T: t, fakeHost: newFakeHost(t)}
			x.joinAsRouter(c.lans, c.lans)
			x.config = strings.Replace(x.config, `allowed = ["10.2.0.0/24"]`, `allowed = ["`+c.route+`"]`, 1)
			x.attach(c.iface, "10.2.0.1/25")
			x.status.Peers[0].Servers = c.servers
			out := strings.Join(x.findings("routes"), "\n")
			clitest.WantWords(t, out, c.want)
			if strings.Contains(out, "nothing on this host overlaps") {
				t.Errorf("want no claim that nothing overlaps in:\n%s", out)
			}
		})
	}
}

func TestRemovedSiteNeedsAnInvitation(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.joinAsRouter([]netip.Prefix{siteLAN}, nil)
	_, site := x.examine(t, x.status)
	fix := site.fixForCause("hub:4747", status.CauseRefused)
	clitest.WantWords(t, fix.Words+fix.next.Line, "sudo sheaf invite plant-7 --subnet 192.168.1.0/24", "sudo sheaf join")

	var out strings.Builder
	hub := &doctor{host: x.host, out: &out, cfg: &engine.Config{Enrol: new(engine.Enrol)}, running: new(engine.Status)}
	hub.running.RefusedCall.Fingerprint = "unknown"
	hub.checkRejectedConnections()
	if !strings.Contains(out.String(), "sheaf invite NAME") || strings.Contains(out.String(), "[[peer]]") {
		t.Errorf("want the advice to invite the site, and none to write a [[peer]] table, in:\n%s", &out)
	}
}
