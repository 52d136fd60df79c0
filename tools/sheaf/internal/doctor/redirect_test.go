package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
)

func natChain(hook, rule string) string {
	return "table inet split {\nchain " + hook + " {\ntype nat hook " + hook + " priority -100; policy accept;\n" + rule + "\n}\n}\n"
}

func TestRedirectRules(t *testing.T) {
	const nft, iptables = "nft list ruleset", "iptables-save"
	clients := natChain("prerouting", `iifname "br-lan" tcp dport { 1883, 4222 } redirect to :4748`)
	programs := natChain("output", "tcp sport != 12000-14999 tcp dport 1883 redirect to :4748")
	const nat = "*nat\n:PREROUTING ACCEPT\n:zone_lan -\n-A zone_lan -p tcp -j REDIRECT --to-ports 4748\n"
	for _, test := range []struct{ command, output, want string }{
		{"", "", "skip redirect"},
		{nft, "", "warn redirect no firewall rule"},
		{nft, clients + programs, "ok redirect the firewall has rules that send clients on the LAN and programs on this host"},
		{nft, programs, "ok redirect the firewall has a rule for port 4748, but only for programs"},
		{nft, natChain("output", "tcp dport 1883 redirect to :4748"), "warn redirect chain output of inet split also redirects the gateway's own"},
		{nft, clients + nftChain("input", "drop"), "FAIL redirect chain c of inet fw drops"},
		{nft, clients + nftInput("drop", `iifname "wan" accept`, "")[nft], "FAIL redirect"},
		{nft, clients + nftInput("drop", `iifname "br-lan" accept`, "")[nft], "ok redirect"},
		{nft, clients + nftInput("drop", "ct status dnat accept", "")[nft], "ok redirect"},
		{iptables, nat + "-A PREROUTING -i br-lan -j zone_lan\n", "ok redirect the firewall has a rule for port 4748, but only for clients"},
		{iptables, nat + "-A zone_lan -j zone_lan\n", "warn redirect no firewall rule"},
	} {
		var out strings.Builder
		h := newFakeHost(t)
		h.outputs = map[string]string{test.command: test.output}
		d := &doctor{host: h.host, cfg: &engine.Config{Split: &config.Split{Redirect: 4748}}, out: &out}
		d.checkRedirect(t.Context())
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s\ngot %q, want %q", test.output, got, test.want)
		}
	}
}

func TestSlimSiteThatCannotFollowItsHub(t *testing.T) {
	for _, slim := range []bool{false, true} {
		var out strings.Builder
		d := &doctor{host: &host{slim: slim}, cfg: new(engine.Config), out: &out, running: &engine.Status{Settings: &status.Settings{Local: []string{"split"}}}}
		d.checkRedirect(t.Context())
		if strings.Contains(out.String(), "redirect = 4748") != slim {
			t.Errorf("slim %v: got %q", slim, &out)
		}
	}
}

func TestRedirectRulesHaveTheNamedPorts(t *testing.T) {
	const nft, iptables = "nft list ruleset", "iptables-save"
	clients := func(ports string) string {
		return natChain("prerouting", `iifname "lan" tcp dport `+ports+" redirect to :4748")
	}
	const nat, rule = "*nat\n:PREROUTING ACCEPT\n", "-A PREROUTING -p tcp -m multiport --dports "
	const target = " -m comment --comment \"a $(b)\" -j REDIRECT --to-ports 4748\n"
	for _, test := range []struct{ command, output, want string }{
		{nft, clients("{ 1883, 11883 }"), "ok redirect"},
		{nft, clients("11000-11883"), "ok redirect"},
		{nft, clients("!= 22"), "ok redirect"},
		{nft, clients("11000-11882"), "leave out the broker's port 11883"},
		{nft, clients("{ 1883, 4222 }"), `nft 'insert rule inet split prerouting iifname "lan" tcp dport 11883 redirect to :4748';`},
		{iptables, nat + rule + "1883,4222" + target + rule + "11883" + target, "ok redirect"},
		{iptables, nat + rule + "1883,4222" + target + rule + "5672" + target,
			"root: iptables -t nat -I PREROUTING -p tcp -m multiport --dports 11883 -j REDIRECT --to-ports 4748;"},
	} {
		var out strings.Builder
		h := newFakeHost(t)
		h.outputs = map[string]string{test.command: test.output}
		cfg := &engine.Config{Split: &config.Split{Redirect: 4748}, Protocols: []string{"auto@11883", "coap@15683", "opaque@9092"}}
		d := &doctor{host: h.host, cfg: cfg, out: &out}
		d.checkRedirect(t.Context())
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, test.want) {
			t.Errorf("%s\ngot %q, want %q", test.output, got, test.want)
		}
	}
}
