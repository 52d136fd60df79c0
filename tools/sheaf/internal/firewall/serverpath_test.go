package firewall

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// dockerRules are the rules that matter for a port that Docker has published.
const dockerRules = `*raw
:PREROUTING ACCEPT [0:0]
-A PREROUTING -d 172.17.0.2/32 ! -i docker0 -j DROP
*filter
:INPUT DROP [0:0]
:FORWARD DROP [0:0]
:DOCKER - [0:0]
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker0 -j ACCEPT
-A DOCKER -d 172.17.0.2/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 18883 -j ACCEPT
*nat
:PREROUTING ACCEPT [0:0]
:DOCKER - [0:0]
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A DOCKER -i docker0 -j RETURN
-A DOCKER ! -i docker0 -p tcp -m tcp --dport 8883 -j DNAT --to-destination 172.17.0.2:18883
`

func TestObstaclesBetweenTunnelAndServer(t *testing.T) {
	chain := func(table, kind, hook, policy, rule string) string {
		return fmt.Sprintf("table inet %s {\nchain c {\ntype %s hook %s priority 0; policy %s;\n%s\n}\n}\n", table, kind, hook, policy, rule)
	}
	only := func(rule string) string { return chain("fw", "filter", "input", "drop", rule+" tcp dport 8883 accept") }
	jail := func(banned string) string {
		return chain("jail", "filter", "input", "accept", "ip saddr "+banned+" reject")
	}
	dnat := func(rule string) string {
		return chain("nat", "nat", "prerouting", "accept", rule+" tcp dport 8883 dnat ip to 172.17.0.2:18883")
	}
	const opening = "[nft insert rule inet fw c iifname sheaf0 tcp dport 8883 accept]"
	for name, c := range map[string]struct {
		nft, iptables string
		isTranslated  bool
		want          string
	}{
		"no rules":                      {want: "open"},
		"an open port":                  {nft: only(""), want: "open"},
		"a banned device":               {nft: jail("10.1.0.7"), want: "open"},
		"an unknown set of bans":        {nft: jail("@banned"), want: "open"},
		"a port for the uplink":         {nft: only(`iifname "wan0"`) + jail("10.1.0.7"), want: opening},
		"a port for public addresses":   {nft: only("ip saddr 203.0.113.0/24"), want: opening},
		"a port for an unknown set":     {nft: only("ip saddr @sites"), want: opening},
		"a container":                   {nft: dnat("fib daddr type local") + only(`iifname "wan0"`), isTranslated: true, want: "open"},
		"a NAT rule for the uplink":     {nft: dnat(`iifname "wan0"`), isTranslated: true, want: "no NAT rule"},
		"Docker":                        {iptables: dockerRules, isTranslated: true, want: "open"},
		"Docker behind a further chain": {chain("fw", "filter", "forward", "drop", ""), dockerRules, true, `iifname sheaf0 oifname '"docker0"' ip daddr 172.17.0.2`},
	} {
		h := newFakeHost(t, map[string]string{listNft: c.nft, "iptables-save": c.iptables})
		h.network.Addresses = append(h.network.Addresses, segments("172.17.0.1/16 docker0")...)
		path := ServerPath{Tunnel: "sheaf0", Clients: []netip.Prefix{deviceLAN}, Server: broker}
		if c.isTranslated {
			path.Target = netip.MustParseAddrPort("172.17.0.2:18883")
		}
		got := "open"
		if obstacle := h.FindObstacle(t.Context(), []ServerPath{path}); obstacle != nil {
			got = fmt.Sprint(obstacle.Reason, obstacle.Fix.Unsaved)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
