package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
)

const ownRules = `0:	from all lookup local proto kernel
115:	from 10.1.0.1 to 192.0.2.2 iif lo ipproto tcp sport 16000-16999 dport 8883 lookup 220 suppress_ifgroup 1946157060 proto unspec
116:	from 10.1.0.0/24 to 192.0.2.2 ipproto tcp dport 8883 lookup 1946157060 proto unspec
32766:	from all lookup main proto kernel
`

func TestMoveEarlierRules(t *testing.T) {
	for others, want := range map[string]string{
		"":                           "",
		"9: lookup 7\n118: lookup 8": "",
		"9: lookup 7\n119: lookup 8": "add pref 118 lookup 7,del pref 9 lookup 7",
		"8: lookup 7\n9: lookup 7":   "add pref 1000 lookup 7,del pref 8 lookup 7,del pref 9 lookup 7",
		"8: lookup 6\n9: lookup 7":   "add pref 1000 lookup 6,add pref 1000 lookup 7,del pref 8 lookup 6,del pref 9 lookup 7",
		"9: iif a;b [detached] lookup 7 proto unspec": "add pref 1000 iif 'a;b' lookup 7,del pref 9 iif 'a;b' lookup 7",
	} {
		if got := strings.ReplaceAll(strings.Join(moveEarlierRules("ip", ownRules+others), ","), "ip rule ", ""); got != want {
			t.Errorf("%q: got %q, want %q", others, got, want)
		}
	}
}

func FuzzMoveEarlierRules(f *testing.F) {
	f.Add(ownRules + "114:	not from all fwmark 0xca6c lookup 51820 proto unspec")
	f.Fuzz(func(t *testing.T, listing string) {
		if commands := moveEarlierRules("ip", listing); len(commands) > 0 && !strings.HasPrefix(commands[0], "ip rule add ") {
			t.Errorf("a rule is deleted before it is copied: %q", commands)
		}
	})
}

func TestMarkRulesAreMentioned(t *testing.T) {
	for _, isIPv6 := range []bool{false, true} {
		var out strings.Builder
		running := &engine.Status{Steering: []status.Steering{{Server: adoptedServer, Tunnel: true, From: []netip.Prefix{adoptedLAN}}}}
		d := &doctor{host: newFakeHost(t).host, cfg: new(engine.Config), out: &out, running: running, net: &hostnet.Network{MarkRules: []hostnet.MarkRule{{Priority: 2002, IsIPv6: isIPv6}}}}
		d.checkSteering(t.Context())
		if strings.Contains(out.String(), "priority 2002 routes by firewall marks") == isIPv6 {
			t.Errorf("IPv6 rule %v: %s", isIPv6, &out)
		}
	}
}
