package firewall

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	openWrtRelease = "/etc/openwrt_release"
	firewall4Rules = `table inet fw4 {
	chain input {
		type filter hook input priority filter; policy drop;
		iifname "wan0" jump input_cell comment "!fw4: Handle cell IPv4/IPv6 input traffic"
	}
	chain forward {
		type filter hook forward priority filter; policy drop;
		iifname "lan0" ip saddr 10.5.0.0/16 jump forward_plc
		iifname { "lan0", "br-iot" } jump forward_iot
		iifname "lan0.*" jump forward_vlans
	}
}
`
	firewall3Rules = `*filter
:INPUT DROP [0:0]
:FORWARD DROP [0:0]
:input_rule - [0:0]
:zone_cell_input - [0:0]
:zone_plc_forward - [0:0]
:zone_iot_forward - [0:0]
:zone_vlans_forward - [0:0]
-A INPUT -m comment --comment "!fw3: Custom input rule chain" -j input_rule
-A INPUT -i wan0 -m comment --comment "!fw3" -j zone_cell_input
-A FORWARD -s 10.5.0.0/16 -i lan0 -m comment --comment "!fw3" -j zone_plc_forward
-A FORWARD -i lan0 -m comment --comment "!fw3" -j zone_iot_forward
-A FORWARD -i lan0.+ -m comment --comment "!fw3" -j zone_vlans_forward
COMMIT
`
	savedZones = `firewall.@zone[0]=zone
firewall.@zone[0].name='iot'
firewall.@zone[0].network='office' 'things'
firewall.b=zone
firewall.b.name='vlans'
firewall.b.device='lan0.+'
firewall.c=zone
firewall.c.name='cell'
firewall.c.network='mobile'`
	savedNetworks = "network.things.device='lan0'\nnetwork.mobile.ifname='wan0'\nnetwork.office.ipaddr='10.8.0.1/24'"
)

var ruleSource = regexp.MustCompile(`in ('src=\*' device=\S+|src=\w+) (?:direction=in )?(?:dest=sheaf|proto=udp)`)

func TestOpenWrtZones(t *testing.T) {
	saved := map[string]string{"uci show firewall": savedZones, "uci show network": savedNetworks}
	for name, test := range map[string]struct {
		outputs    map[string]string
		lans, want string
	}{
		"firewall4":       {map[string]string{listNft: firewall4Rules}, "10.1.0.0/16, 10.5.1.0/24", "src=cell src=iot src=vlans src=plc"},
		"firewall3":       {map[string]string{"iptables-save": firewall3Rules, listNft: ""}, "10.1.0.0/16, 10.5.1.0/24", "src=cell src=iot src=vlans src=plc"},
		"fw4 answers":     {map[string]string{"fw4 -q device lan0": "iot\n", "fw4 -q device wan0": "cell\n"}, "10.1.0.0/24", "src=cell src=iot"},
		"fw3 answers":     {map[string]string{"fw3 -q device lan0": "iot\n", "fw3 -q device wan0": "cell\n"}, "10.1.0.0/24", "src=cell src=iot"},
		"stopped":         {saved, "10.1.0.0/16", "src=cell src=iot src=vlans"},
		"network is down": {saved, "10.8.0.0/24", "src=cell src=iot"},
		"no zone":         {saved, "10.6.0.0/24", "src=cell 'src=*' device=eth6"},
		"nothing answers": {nil, "10.1.0.0/24", "src=wan src=lan"},
	} {
		h := newFakeHost(t, test.outputs)
		h.set(t, openWrtRelease, "")
		h.network.Addresses = append(h.network.Addresses, segments("10.1.7.1/24 lan0.7, 10.6.0.1/24 eth6")...)
		h.network.Routes = append(h.network.Routes, segments("10.5.0.0/16 lan0")...)
		commands := h.missing(t, Needs{Public: []Port{{"udp", 4747}}, LANs: prefixes(test.lans)})
		var sources []string
		for _, m := range ruleSource.FindAllStringSubmatch(commands, -1) {
			sources = append(sources, m[1])
		}
		if got := strings.Join(sources, " "); got != test.want || strings.Contains(commands, "nft") || strings.Contains(commands, "iptables") {
			t.Errorf("%s: got %q, want %q in:\n%s", name, got, test.want, commands)
		}
	}
}

func TestOpenWrtSectionsOfOtherLANsStay(t *testing.T) {
	h := newFakeHost(t, map[string]string{openWrtRelease: ""})
	names := map[string]bool{}
	for _, lan := range prefixes("10.1.0.0/24, 10.1.0.0/25, fd01::/64") {
		for _, name := range regexp.MustCompile(`firewall\.\w+=rule`).FindAllString(h.missing(t, Needs{LANs: []netip.Prefix{lan}}), -1) {
			names[name] = true
		}
	}
	if len(names) != 6 {
		t.Errorf("three LANs have the sections %v", slices.Sorted(maps.Keys(names)))
	}
}

// Without a zone, the tunnel would depend on the default policy, which users change without thinking of it.
func TestOpenWrtAlwaysGetsTheZone(t *testing.T) {
	const rules = "table inet fw4 {\nchain input {\ntype filter hook input priority 0; policy accept;\n%s\n}\nchain input_sheaf {\naccept\n}\n}\n"
	for rule, want := range map[string]bool{"": true, `iifname "sheaf0" jump input_sheaf`: false} {
		h := newFakeHost(t, map[string]string{openWrtRelease: "", listNft: fmt.Sprintf(rules, rule)})
		if got := h.missing(t, Needs{Private: []Port{{"tcp", 1883}}}); strings.Contains(got, "firewall.sheaf=zone") != want {
			t.Errorf("%q: got %q", rule, got)
		}
	}
}

func FuzzZoneListings(f *testing.F) {
	f.Add(savedZones + "\n" + savedNetworks)
	f.Add("plc\n  sources: 10.1.0.0/25 ipset:x\n sources:\n\n=")
	f.Fuzz(func(t *testing.T, text string) {
		zones, _ := sourceZones(text, deviceLAN)
		c := parseUCI(text)
		for _, zone := range slices.Concat(zones, c.zonesOf(devicePacket()), c.zonesOf(Packet{From: devicePacket().From})) {
			if zone == "" || strings.ContainsAny(zone, " \n") {
				t.Errorf("the zone %q is no word", zone)
			}
		}
	})
}
