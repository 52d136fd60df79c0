package doctor

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestConclusionNamesAClientOrTheFirstGap(t *testing.T) {
	reach := func(client netip.Addr, login status.Login) func(*trial) {
		return func(x *trial) {
			x.status.Peers[0].Reached = &status.Client{Address: client, Server: hubBroker, Login: login, Age: 5 * time.Second}
		}
	}
	stopForwarding := func(x *trial) { x.set(x.T, "/proc/sys/net/ipv4/ip_forward", "0") }
	for want, prepare := range map[string]func(*trial){
		noDevice + "; 192.168.1.10 logged in at 10.2.0.10:1883 5 s ago": reach(siteDevice, status.LoginAccepted),
		"but no login was seen":                 reach(siteDevice, status.LoginUnseen),
		"10.99.0.1, which is a gateway itself,": reach(netip.MustParseAddr("10.99.0.1"), status.LoginAccepted),
		"first unchecked link is the clients' way to this gateway: doctor sees only open TCP connections; keep a client connected": func(*trial) {},
		"first doubtful link is forwarding": stopForwarding,
		"first missing link is the tunnel":  func(x *trial) { x.status.Peers[0].Up = false },
		"5 s ago; the first doubtful link is forwarding": func(x *trial) {
			reach(siteDevice, status.LoginAccepted)(x)
			stopForwarding(x)
		},
		"a device is connected now: 192.168.1.10 is logged in": func(x *trial) {
			reach(siteDevice.Next(), status.LoginAccepted)(x)
			x.status.Peers[0].Clients = []status.Client{{Address: siteDevice, Connected: true}}
		},
		"a device is connected now: split mode has 1 connection open": func(x *trial) { x.status.Peers[0].Split = &status.Split{Active: true, Connections: 1} },
		"first doubtful link is this host's LAN": func(x *trial) {
			stopForwarding(x)
			x.net.interfaceByName("lan0").lacksCarrier = true
		},
		"first unchecked link is the route into the tunnel: this site routes only the hub's tunnel address": func(x *trial) {
			x.config = strings.Replace(x.config, `allowed = ["10.2.0.0/24"]`, `allowed = ["10.99.0.2"]`, 1)
		},
	} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.joinAsRouter([]netip.Prefix{siteLAN}, nil)
		x.outputs["nft list ruleset"] = nftChain("forward", "accept")
		prepare(x)
		out, _, _ := strings.Cut(x.report(), "start with:")
		lines := strings.Split(strings.TrimSpace(out), "\n")
		if !strings.Contains(lines[len(lines)-1], want) {
			t.Errorf("want %q at the end of:\n%s", want, out)
		}
	}
}

func TestHubsConclusionNamesTheMissingCommand(t *testing.T) {
	gateway := []netip.Addr{netip.MustParseAddr("10.99.0.2")}
	for want, c := range map[string]struct{ allowed, reach []string }{
		`missing link is reach: no peer may reach a server; "sheaf set reach+=PREFIX"`: {[]string{"10.99.0.2/32"}, []string{}},
		"unchecked link is the site's LAN":                                             {[]string{"10.99.0.2/32"}, []string{"10.2.0.0/24"}},
		"unchecked link is the clients' side":                                          {[]string{"10.99.0.2/32", "10.128.0.0/24"}, []string{"10.2.0.0/24"}},
	} {
		d := &doctor{
			cfg:     &engine.Config{Listen: ":4747", Enrol: new(engine.Enrol), Peers: []engine.Peer{{Reach: c.reach}}},
			running: &engine.Status{Peers: []status.Peer{{Up: true, Allowed: c.allowed, Addresses: gateway}}},
		}
		clitest.WantWords(t, d.conclusion(), want)
	}
}

func TestStoppedGatewayIsTheCauseButNoFailure(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.config = strings.Replace(x.config, `endpoint = "127.0.0.1:9"`, "", 1)
	x.top(`listen = "` + x.port() + `"`)
	x.set(t, "/proc/sys/net/ipv4/ip_forward", "0")
	var out strings.Builder
	if err := x.doctor(t, &out).run(t.Context()); err != nil {
		t.Errorf("%v:\n%s", err, &out)
	}
	clitest.WantWords(t, out.String(), "the first missing link is the gateway", "start with: no gateway is running", "fix: start it: sudo sheaf up")
}

func TestOnlyPassedChecksOfTheHostAreFolded(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out, folds: true}
	d.ok("key", "hidden")
	d.ok("clock", "hidden")
	d.ok("peer", "is up")
	d.skip("MTU", "is unknown")
	d.warn("firewall", "", "may drop")
	d.reportOmitted()
	want := "ok peer is up skip MTU is unknown warn firewall may drop ok host 2 checks passed (use --verbose to list them)"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Error(got)
	}
}

func TestStrictReversePathFilterNeedsEvidence(t *testing.T) {
	for _, c := range []struct {
		drops   string
		reached *status.Client
		want    string
	}{{"0", nil, "ok"}, {"1", nil, "warn"}, {"1", &status.Client{Address: siteDevice}, "warn"}, {"1", &status.Client{Connected: true}, "ok"}} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.start()
		x.status.Peers[0].Reached = c.reached
		x.set(t, "/proc/sys/net/ipv4/conf/all/rp_filter", "1")
		x.set(t, "/proc/net/netstat", "TcpExt: Other IPReversePathFilter\nTcpExt: 7 "+c.drops+"\n")
		clitest.WantWords(t, strings.Join(x.findings("rp_filter"), "\n"), c.want+" rp_filter")
	}
}
