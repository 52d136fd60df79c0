package firewall

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"
)

func newFirewalldHost(t *testing.T) *fakeHost {
	return newFakeHost(t, map[string]string{
		"firewall-cmd --state":                        "running\n",
		"firewall-cmd --get-zone-of-interface=wan0":   "external\n",
		"firewall-cmd --get-zone-of-interface=lan0":   "internal\n",
		"firewall-cmd --get-zone-of-interface=lan0.7": "dmz\n",
		"firewall-cmd --get-active-zones":             "internal\n  interfaces: lan0\nwork\n  sources: 192.0.2.9 10.5.0.0/16\n",
	})
}

func TestFirewalldOpensTheUplinksZones(t *testing.T) {
	wan := netip.MustParseAddr("198.51.100.2")
	for _, test := range []struct {
		endpoint      netip.Addr
		routes, zones string
	}{
		{netip.Addr{}, "", "--zone=external"},
		{netip.Addr{}, "0.0.0.0/0 lan0", "--zone=internal"},
		{wan, "0.0.0.0/0 lan0, ::/0 wan0", "--zone=external,--zone=internal"},
		{wan, "0.0.0.0/0 ppp0", "--zone=external,"}, // This interface is in the default zone.
	} {
		h := newFirewalldHost(t)
		h.network.Routes = segments(test.routes)
		var zones []string
		for command := range strings.Lines(h.missing(t, Needs{Public: []Port{{"udp", 4747}}, Endpoint: test.endpoint, LANs: []netip.Prefix{deviceLAN}})) {
			if before, ok := strings.CutSuffix(command, "--add-port=4747/udp\n"); ok {
				zones = append(zones, strings.TrimSpace(strings.TrimPrefix(before, changeFirewalld)))
			}
		}
		if got := strings.Join(zones, ","); got != test.zones {
			t.Errorf("endpoint %v, routes %q: got %q, want %q", test.endpoint, test.routes, got, test.zones)
		}
	}
}

func TestFirewalldZonesOfLANs(t *testing.T) {
	for lan, want := range map[string]string{"10.1.0.0/24": "internal", "10.1.0.0/16": "dmz internal", "10.5.1.0/24": "work", "10.6.0.0/24": "dmz", "10.9.0.0/24": "ANY"} {
		h := newFirewalldHost(t)
		h.network.Routes = append(h.network.Routes, segments("10.1.7.0/24 lan0.7, 10.5.0.0/16 lan0, 10.6.0.0/24 lan0.7")...)
		var zones []string
		for _, m := range regexp.MustCompile(`sheaf-out --add-ingress-zone=(\w+)`).FindAllStringSubmatch(h.missing(t, Needs{LANs: prefixes(lan)}), -1) {
			zones = append(zones, m[1])
		}
		if got := strings.Join(zones, " "); got != want {
			t.Errorf("%s: got %q, want %q", lan, got, want)
		}
	}
}

func TestFirewalldCreatesNothingTwice(t *testing.T) {
	h := newFirewalldHost(t)
	h.outputs[changeFirewalld+" --get-zones"], h.outputs[changeFirewalld+" --get-policies"] = "public sheaf\n", "sheaf-in\n"
	if got := h.missing(t, Needs{LANs: []netip.Prefix{deviceLAN}}); strings.Count(got, "--new-") != 1 || !strings.Contains(got, "--new-policy=sheaf-out") {
		t.Errorf("the commands are %q, want them to create only the policy sheaf-out", got)
	}
}
