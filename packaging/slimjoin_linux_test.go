package packaging

import (
	"fmt"
	"strings"
	"testing"
)

// firewalls holds a script for each kind of router. It fills the router's empty /etc, and /etc/bin with its programs,
// and closes the firewall to the LAN and the tunnel. The stand-ins for OpenWrt's firewalls have the LAN in the zone
// iot, and know only the options that open it.
var firewalls = map[string]string{
	"nftables": `program sudo 'exec "$@"'; nft "table inet filter { ` + closedChains + ` }"`,
	"iptables": `program sudo 'exec "$@"'` + legacyIptables + closedTables,
	"firewall4": openWrt + `
		program ../init.d/firewall 'nft "flush ruleset; table inet fw4 { chain forward_iot { }; ` + closedChains + ` }"
			nft add rule inet fw4 forward iifname br-lan jump forward_iot
			! grep -q sheaf.input=ACCEPT /etc/uci || nft insert rule inet fw4 input iifname sheaf0 accept
			! grep -q src=iot /etc/uci || nft add rule inet fw4 forward_iot oifname sheaf0 accept'
		/etc/init.d/firewall reload`,
	"firewall3": openWrt + legacyIptables + `
		program nft 'exit 1'
		program ../init.d/firewall 'iptables -F; iptables -X` + closedTables + `
			iptables -N zone_iot_forward; iptables -A FORWARD -i br-lan -j zone_iot_forward
			! grep -q sheaf.input=ACCEPT /etc/uci || iptables -I INPUT -i sheaf0 -j ACCEPT
			! grep -q src=iot /etc/uci || iptables -A zone_iot_forward -o sheaf0 -j ACCEPT
			for include in $(sed -n "s/.*\.path=//p" /etc/uci); do . $include; done'
		PATH=/etc/bin:$PATH /etc/init.d/firewall reload`,
}

const (
	openWrt        = `touch /etc/openwrt_release /etc/uci; program uci 'echo "$2" >>/etc/uci'`
	legacyIptables = `
		for p in iptables ip6tables; do program $p "exec $p-legacy \"\$@\""; program $p-save "exec $p-legacy-save"; done`
	closedChains = `chain input { type filter hook input priority 0; ct state established,related accept; iifname sheaf0 reject with tcp reset; };
		chain forward { type filter hook forward priority 0; policy drop; ct state established,related accept; };`
	closedTables = `
		for chain in INPUT FORWARD; do iptables-legacy -A $chain -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; done
		iptables-legacy -A INPUT -i sheaf0 -p tcp -j REJECT; iptables-legacy -P FORWARD DROP`
)

// firewallCommands returns those that join has printed.
func firewallCommands(t *testing.T, joined string) string {
	t.Helper()
	_, rest, found := strings.Cut(joined, "Open this host's firewall")
	if !found || strings.Contains(strings.ToLower(joined), "redirect") {
		t.Fatalf("join prints no rules, or NAT rules:\n%s", joined)
	}
	return strings.Split(rest, "\n\n")[1]
}

// A slim router joins a hub, which turns split mode on only later. Once the firewall commands that join has printed are
// run, a device on the LAN and a program on the router use split mode.
func TestSlimJoinsAHub(t *testing.T) {
	for name, firewall := range firewalls {
		t.Run(name, func(t *testing.T) {
			router, centre, lan := newSlimSite(t)
			site, hub := router.withOwnEtc(firewall), centre.withOwnEtc("")
			hub.run(t, "sheaf init --broker --endpoint "+centre.wan)
			background(t, append(hub, "exec sheaf up")...)
			hub.await(t, "sheaf peer list")
			centre.reportSources(mqttPort)
			wantServed := func(opened string) {
				t.Helper()
				if seen := lan.ask("10.99.0.1:1883") + " " + router.ask("10.99.0.1:1883"); seen != "10.3.0.2 10.99.0.2" {
					t.Errorf("the broker saw %q", seen)
				}
				site.run(t, `sheaf status --json | grep '"opened": *`+opened+`'`)
			}

			commands := firewallCommands(t, site.run(t, "sheaf join "+hub.run(t, "sheaf invite plant --subnet 10.3.0.0/24")))
			background(t, append(site, "exec sheaf up 2>/run/log")...)
			site.await(t, `sheaf status --json | grep '"up": *true'`)
			contains(t, site.run(t, "sheaf doctor || true"), "drops TCP port 4749 from sheaf0", "drops forwarded packets between 10.3.0.0/24 on br-lan")

			hub.run(t, "sheaf set split.enabled=true")
			site.await(t, `sheaf status --json | grep '"active": *true' && grep 'firewall blocks' /run/log`)
			if seen := router.ask("10.99.0.1:1883"); seen != "10.99.0.2" {
				t.Errorf("without the rule, the broker saw %q", seen)
			}

			t.Log(commands)
			site.run(t, commands)
			site.await(t, "grep 'firewall now accepts' /run/log")
			contains(t, site.run(t, "sheaf doctor || true"), "port 4749 is open", "no forward chain appears to block")
			wantServed("2")

			hub.run(t, "sheaf set split.enabled=false")
			site.await(t, `sheaf status --json | grep '"active": *false'`)
			wantServed("2")
		})
	}
}

// withOwnEtc connects the host to the WAN, and returns a shell that has private /etc, /run and /var/lib.
// The script runs there first.
func (h *routerHost) withOwnEtc(script string) shell {
	pid := background(h.t, "ip", "netns", "exec", h.ns, "unshare", "--mount", "sh", "-ec", fmt.Sprintf(`cd "$0"
		ip address add %s/24 dev wan; ip link set wan up
		mkdir -p etc/bin etc/init.d; cp -a /etc/alternatives /etc/protocols etc; ln -s %s etc/bin/sheaf
		mount --bind etc /etc; mount -t tmpfs none /run; mount -t tmpfs none /var/lib
		program() { printf '#!/bin/sh\n%%s\n' "$2" >/etc/bin/$1; chmod +x /etc/bin/$1; }
		%s
		touch up; exec sleep infinity`, h.wan, h.binary, script), h.dir)
	await(h.t, "test", "-e", h.path("up"))
	return shell{"nsenter", "--net", "--mount", "--target", pid, "env", "PATH=/etc/bin:/usr/sbin:/usr/bin", "sh", "-ec"}
}
