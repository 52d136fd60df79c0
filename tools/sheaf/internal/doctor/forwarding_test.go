package doctor

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

// reaching gives the only peer these prefixes and keys.
func (x *trial) reaching(allowed, keys string) {
	x.config = strings.Replace(x.config, `"10.2.0.0/24", "10.99.0.2", "fd00:2::/64"`, fmt.Sprintf("%q", allowed), 1) + keys + "\n"
}

func TestForwardingDependsOnThisSide(t *testing.T) {
	const off, unneeded = "warn forwarding net.ipv4.ip_forward is 0", "ok forwarding not needed"
	lan := clitest.JoinComment("10.1.0.0/16", "", "")
	for name, test := range map[string]struct {
		allowed, keys        string
		router               bool
		forwarding, firewall string
	}{
		"site with a LAN":              {"10.99.0.2", lan, false, off, "FAIL"},
		"site without a LAN":           {"10.2.0.0/24", clitest.JoinComment("", "", ""), true, "skip forwarding not checked: the site had no LAN", ""},
		"earlier site":                 {"10.99.0.2", "", false, "skip forwarding", ""},
		"earlier site on a router":     {"10.99.0.2", "", true, off, "warn"},
		"broker on the tunnel address": {"10.2.0.0/24", "reach = ['10.99.0.1:1883']", true, unneeded, ""},
		"broker on another address":    {"10.2.0.0/24", "reach = ['10.1.0.1:1883', 'gateway']", true, unneeded, ""},
		"broker in the LAN":            {"10.99.0.2", "reach = ['10.1.0.10:1883']", false, off, "FAIL"},
		"whole LAN":                    {"10.99.0.2", "reach = ['10.1.0.0/16']", false, off, "FAIL"},
		"IPv6 LAN":                     {"10.2.0.0/24", "reach = ['fd01::/64']", false, "ok forwarding net.ipv6", "FAIL"},
	} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.reaching(test.allowed, test.keys)
		x.set(t, "/proc/sys/net/ipv4/ip_forward", "0")
		x.outputs["nft list ruleset"] = nftChain("forward", "drop")
		if test.router {
			x.net.Addresses = append(x.net.Addresses, hostnet.Entry{Prefix: netip.MustParsePrefix("192.0.2.1/24"), Interface: "eth1"})
		}
		forwarding := strings.Join(x.findings("forwarding"), " ")
		firewall, _, _ := strings.Cut(strings.Join(x.findings("forward chains"), " "), " ")
		if !strings.HasPrefix(forwarding, test.forwarding) || firewall != test.firewall {
			t.Errorf("%s: got %q and %q, want %q and %q", name, forwarding, firewall, test.forwarding, test.firewall)
		}
	}
}

func TestForwardingOnSingleInterfaces(t *testing.T) {
	const lan, tunnel = "net/ipv4/conf/eth0/forwarding", "net/ipv4/conf/sheaf0/forwarding"
	for name, c := range map[string]struct{ reach, isOn, saved, want string }{
		"set up":           {"10.1.0.0/16", "1", tunnel + "=1", "ok forwarding IPv4 is forwarded on sheaf0, eth0"},
		"a LAN is off":     {"10.1.0.0/16", "0", tunnel + "=1", "forwarding is off on eth0,"},
		"turned off":       {"10.1.0.0/16", "0", tunnel + "=1\n" + lan + "=0", "skip forwarding IPv4 is not forwarded on eth0, because a line"},
		"the tunnel is":    {"10.1.0.0/16", "1", "", "forwarding is off on sheaf0,"},
		"an unplugged LAN": {"10.7.0.0/24", "0", tunnel + "=1", "warn forwarding this host forwards only on sheaf0"},
	} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.reaching("10.99.0.2", "reach = ['"+c.reach+"']")
		x.net.Interfaces = append(x.net.Interfaces, hostnet.Interface{Name: "eth1"})
		x.set(t, "/proc/sys/net/ipv4/ip_forward", "0")
		x.set(t, "/proc/sys/"+lan, c.isOn)
		x.set(t, "/etc/sysctl.d/90-sheaf.conf", c.saved)
		if got := strings.Join(x.findings("forwarding"), " "); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOverlappingUplinkIsNotOpened(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.reaching("10.99.0.2", "reach = ['10.1.0.0/16']")
	x.net.Interface("eth1").IsUp = true
	x.net.Addresses = append(x.net.Addresses, hostnet.Entry{Prefix: netip.MustParsePrefix("10.1.7.1/16"), Interface: "eth1"})
	x.set(t, "/proc/sys/net/ipv4/ip_forward", "0")
	x.set(t, "/proc/sys/net/ipv4/conf/eth0/forwarding", "0")
	x.set(t, "/proc/sys/net/ipv4/conf/eth1/forwarding", "1")
	x.set(t, "/etc/sysctl.d/90-sheaf.conf", "net/ipv4/conf/sheaf0/forwarding=1")
	clitest.WantWords(t, strings.Join(x.findings("forwarding"), " "), "warn forwarding forwarding is off on the uplink eth0")
}

func TestDirectPathNeedsTheUplinksReplies(t *testing.T) {
	for uplinkForwards, want := range map[string]bool{"0": true, "1": false} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.reaching("10.99.0.2", "reach = ['10.1.0.0/16']")
		x.start()
		x.status.Steering = []status.Steering{{
			Server: netip.MustParseAddrPort("192.0.2.9:1883"), From: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")},
		}}
		x.net.Routes = append(x.net.Routes, hostnet.Entry{Prefix: netip.MustParsePrefix("192.0.2.0/24"), Interface: "wan"})
		x.set(t, "/proc/sys/net/ipv4/ip_forward", "0")
		for name, value := range map[string]string{"eth0": "1", x.status.Device: "1", "wan": uplinkForwards} {
			x.set(t, "/proc/sys/net/ipv4/conf/"+name+"/forwarding", value)
		}
		got := strings.Join(x.findings("forwarding"), " ")
		if !strings.Contains(got, "is forwarded on") || strings.Contains(got, "no direct path to 192.0.2.9:1883") != want {
			t.Errorf("the uplink's setting is %s: got %q, want a warning: %v", uplinkForwards, got, want)
		}
	}
}

func TestUserspaceListenerIsCheckedAgainstTheFirewall(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	tunTable := regexp.MustCompile(`(?m)^\[tun\]\n(?:[^\[\n].*\n|\n)*`)
	x.config = tunTable.ReplaceAllString(x.config, "") + "\n[terminate]\nprefixes = ['10.77.0.0/24']\n"
	x.top(`listen = ":4747"`)
	x.outputs["nft list ruleset"] = nftChain("input", "drop")
	if got := strings.Join(x.findings("input chains"), " "); !strings.Contains(got, "drops connections to UDP and TCP port 4747") {
		t.Errorf("got %q", got)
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
