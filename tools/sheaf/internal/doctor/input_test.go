package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/host/hostnet"
	"sheaf/tools/sheaf/internal/clitest"
)

func nftInput(policy, rules, zone string) map[string]string {
	return map[string]string{"nft list ruleset": "table inet fw {\nchain in {\ntype filter hook input priority filter; policy " + policy + ";\n" + rules + "\n}\nchain zone {\n" + zone + "\n}\n}\n"}
}

func iptablesInput(program, policy, rules string) map[string]string {
	return map[string]string{program + "-save": "*filter\n:INPUT " + policy + " [0:0]\n:USER - [0:0]\n" + rules + "\nCOMMIT\n"}
}

const (
	nftServer = `iif "lo" accept
ct state vmap { invalid : drop, established : accept, related : accept }
ct status dnat accept
ip protocol icmp accept
meta l4proto ipv6-icmp accept
icmp type echo-request limit rate 5/second accept
udp sport 67 udp dport 68 accept
ip saddr 192.0.2.0/24 tcp dport { 22, 4748-5000 } counter packets 1 bytes 2 accept comment "not 4747, accept"
`
	iptablesServer = `-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p icmp -m icmp --icmp-type 8 -j ACCEPT
-A INPUT -p tcp -m multiport --dports 22,4000:4746 -m comment --comment "ssh" -j ACCEPT
-A INPUT -m limit --limit 3/min -j LOG --log-prefix "[BLOCK] "
-A INPUT -j USER
`
)

func TestInputChains(t *testing.T) {
	const open, closed = "ok firewall no input chain", "FAIL firewall chain in of inet fw drops connections to UDP and TCP port 4747 fix:"
	for _, test := range []struct {
		outputs map[string]string
		want    string
	}{
		{nil, "skip firewall input chains not checked"},
		{nftInput("accept", nftServer, "drop"), open},
		{nftInput("drop", nftServer, ""), closed + " run this" + saveRules + ": sudo nft insert rule inet fw in udp dport 4747 accept && sudo nft insert rule inet fw in tcp dport 4747 accept"},
		{nftInput("drop", nftServer+"meta l4proto { tcp, udp } th dport 4747 accept", ""), open},
		{nftInput("drop", nftServer+"udp dport 4000-4747 accept\nct state new tcp dport 4747 accept", ""), open},
		{nftInput("drop", "udp dport 4747 accept", ""), "warn firewall chain in of inet fw drops connections to TCP port 4747 fix"},
		{nftInput("drop", "ip saddr 192.0.2.0/24 accept", ""), "warn firewall chain in of inet fw drops connections to UDP and TCP port 4747 over IPv6"},
		{nftInput("drop", "ip6 saddr 2001:db8::/32 accept", ""), closed},
		{nftInput("drop", "th dport @open accept", ""), "skip firewall not checked"},
		{nftInput("drop", "th dport > 1023 accept", ""), open},
		{nftInput("drop", "meta l4proto . th dport { udp . 4747, tcp . 4747 } accept", ""), open},
		{nftInput("drop", "iifname vmap @zones", ""), "skip firewall not checked"},
		{nftInput("accept", "th dport 4747 drop\naccept", ""), closed},
		{nftInput("accept", "th dport != 22 reject with icmpx admin-prohibited", ""), closed},
		{nftInput("accept", `iifname "eth0" quota over 5 mbytes drop`, ""), open},
		{nftInput("accept", "ip saddr @banned drop", ""), open},
		{nftInput("accept", "jump zone\naccept", "drop"), closed},
		{nftInput("drop", "jump zone\naccept", "return\ndrop"), open},
		{nftInput("drop", "goto zone\naccept", "return"), closed},
		{nftInput("drop", `iifname vmap { "lo" : accept, "eth*" : jump zone }`, "th dport 4747 accept"), open},
		{nftInput("drop", `iifname "br-lan" accept`, ""), "warn firewall chain in of inet fw drops connections to UDP and TCP port 4747 on eth0"},
		{iptablesInput("iptables", "ACCEPT", iptablesServer), open},
		{iptablesInput("iptables", "DROP", iptablesServer), "FAIL firewall chain INPUT of iptables -t filter drops connections to UDP and TCP port 4747 fix: run this, and also add the rules to the saved firewall configuration: sudo iptables -I INPUT -p udp --dport 4747 -j ACCEPT &&"},
		{iptablesInput("iptables", "ACCEPT", iptablesServer+"-A USER ! -i lo -j REJECT --reject-with icmp-host-prohibited"), "FAIL"},
		{iptablesInput("iptables", "DROP", iptablesServer+"-A USER -p udp -m udp --dport 4747 -j ACCEPT\n-A USER -p tcp -m tcp --dport 4747 --tcp-flags FIN,SYN,RST,ACK SYN -j ACCEPT"), open},
		{iptablesInput("ip6tables", "DROP", ""), "warn firewall chain INPUT of ip6tables -t filter drops connections to UDP and TCP port 4747 over IPv6"},
	} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		checkCases["input chains"].prepare(x)
		x.outputs = test.outputs
		x.net.Addresses = append(x.net.Addresses, hostnet.Entry{Prefix: netip.MustParsePrefix("2001:db8::1/64"), Interface: "eth0"})
		if got := strings.Join(x.findings("input chains"), " "); !strings.HasPrefix(got, test.want) {
			t.Errorf("%v:\ngot  %s\nwant %s", test.outputs, got, test.want)
		}
	}
}

// A gateway that dials all its peers works without incoming connections.
func TestClosedPortOfInitiator(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.top(`listen = ":4747"`)
	x.outputs = nftInput("drop", "", "")
	clitest.WantWords(t, strings.Join(x.findings("input chains"), " "), "warn firewall chain in")
}
