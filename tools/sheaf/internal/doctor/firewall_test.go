package doctor

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestDoctorFirewall(t *testing.T) {
	nft := func(policy, rules, zone string) map[string]string {
		return map[string]string{"nft list ruleset": "table inet fw {\n\tchain in {\n\t\ttype filter hook input priority filter; policy drop;\n\t}\n" +
			"\tchain pass {\n\t\ttype filter hook forward priority filter; policy " + policy + ";\n" + rules + "\n\t}\n\tchain zone {\n" + zone + "\n\t}\n}\n"}
	}
	save := func(program, policy, rules string) map[string]string {
		return map[string]string{program + "-save": "*filter\n:INPUT DROP [0:0]\n:FORWARD " + policy + " [0:0]\n:USER - [0:0]\n" + rules + "\nCOMMIT\n"}
	}
	const both = "iifname \"sheaf0\" accept\noifname { \"eth1\", \"sheaf*\" } counter packets 1 bytes 2 accept"
	_, d := newFakeHost(t).examine(t, nil)
	for _, c := range []struct {
		listed         map[string]string
		severity, text string
	}{
		{nil, "skip", "not checked"},
		{map[string]string{"nft list ruleset": ""}, "warn", "try sudo"},
		{nft("accept", "", "drop"), "ok", ""},
		{nft("drop", "", both), "FAIL", "nft insert rule inet fw pass oifname sheaf0 ip saddr LAN accept"},
		{nft("drop", both, ""), "ok", ""},
		{nft("drop", "jump zone", both), "ok", ""},
		{nft("drop", "counter packets 0 bytes 0 accept", ""), "ok", ""},
		{nft("drop", "ct state established,related accept\nip daddr 10.2.0.10 tcp dport 1883 accept", ""), "ok", ""},
		{nft("drop", "ct state established,related accept", ""), "FAIL", ""},
		{nft("drop", `iifname "sheaf0" accept`, ""), "warn", ""},
		{nft("drop", strings.ReplaceAll(both, "name", "name !="), ""), "warn", ""},
		{nft("accept", "jump zone\n"+both, `reject comment "accept nothing"`), "FAIL", ""},
		{nft("accept", `iifname "eth9" jump zone`, "drop"), "ok", ""},
		{save("iptables", "ACCEPT", ""), "ok", ""},
		{save("iptables", "DROP", ""), "FAIL", "iptables -t filter -I FORWARD -o sheaf0 -s LAN -j ACCEPT"},
		{save("ip6tables", "ACCEPT", "-A FORWARD -j REJECT --reject-with icmp6-port-unreachable"), "FAIL", "ip6tables -t filter"},
		{save("iptables", "DROP", "-A FORWARD -i docker0 ! -o docker0 -j ACCEPT"), "warn", ""},
		{save("iptables", "DROP", "-A FORWARD -j USER\n-A USER -i sheaf+ -j ACCEPT\n-A USER -d 10.2.0.0/24 -j ACCEPT"), "ok", ""},
	} {
		var out strings.Builder
		d.out, d.all = &out, true
		d.host.output = func(_ context.Context, command string) (string, error) {
			switch text, ok := c.listed[command]; {
			case !ok:
				return "", exec.ErrNotFound
			case text == "":
				return "", os.ErrPermission
			default:
				return text, nil
			}
		}
		d.checkFirewall(t.Context())
		if !strings.HasPrefix(out.String(), c.severity) || !strings.Contains(out.String(), c.text) {
			t.Errorf("%v\n%swant %s, %q", c.listed, &out, c.severity, c.text)
		}
	}
}
