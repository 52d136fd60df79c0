package packaging

import (
	"fmt"
	"strings"
	"testing"
)

// firewalls holds a script for each kind of router. It fills the router's empty /etc, and /etc/bin with
// its programs. The stand-ins for OpenWrt's firewalls load only the file that sheaf adds.
var firewalls = map[string]string{
	"nftables": `program sudo 'exec "$@"'`,
	"iptables": `program sudo 'exec "$@"'; program nft '[ "$1" != --version ]'`,
	"firewall4": `touch /etc/openwrt_release; mkdir /etc/nftables.d; program uci :
		printf 'table inet fw4\nflush table inet fw4\ntable inet fw4 {\ninclude "/etc/nftables.d/*.nft"\n}\n' >/etc/ruleset
		program ../init.d/firewall 'nft -f /etc/ruleset'`,
	"firewall3": `touch /etc/openwrt_release /etc/uci; program uci 'echo "$2" >>/etc/uci'
		program ../init.d/firewall 'for include in $(sed -n "s/.*\.path=//p" /etc/uci); do . $include; done'`,
}

// A slim router joins a metered hub and runs the firewall commands that join prints. A device on its
// LAN and a program on the router then use split mode.
func TestSlimJoinsAMeteredHub(t *testing.T) {
	for name, firewall := range firewalls {
		t.Run(name, func(t *testing.T) {
			router, centre, lan := newSlimSite(t)
			site, hub := router.withOwnEtc(firewall), centre.withOwnEtc("")
			hub.run(t, "sheaf init --metered --broker --endpoint "+centre.wan)
			background(t, append(hub, "exec sheaf up")...)
			hub.await(t, "sheaf peer list")
			centre.reportSources(mqttPort)

			joined := site.run(t, "sheaf join "+hub.run(t, "sheaf invite plant --subnet 10.3.0.0/24"))
			background(t, append(site, "exec sheaf up")...)
			site.await(t, "sheaf status --json | grep '\"active\": *true'")
			contains(t, site.run(t, "sheaf doctor || true"), "no firewall rule redirects clients")

			_, commands, _ := strings.Cut(joined, "Redirect the clients")
			commands = strings.Split(commands, "\n\n")[1]
			t.Log(commands)
			site.run(t, commands)
			contains(t, site.run(t, "sheaf doctor || true"), "rules that send clients on the LAN and programs on this host")
			if seen := lan.ask("10.99.0.1:1883") + " " + router.ask("10.99.0.1:1883"); seen != "10.3.0.2 10.99.0.2" {
				t.Errorf("the broker saw %q", seen)
			}
			site.run(t, "sheaf status --json | grep '\"opened\": *2'")

			// The gateway's own connections must pass the rules once the hub turns split mode off.
			hub.run(t, "sheaf set split.enabled=false")
			site.await(t, "sheaf status --json | grep '\"active\": *false'")
			if seen := lan.ask("10.99.0.1:1883"); seen != "10.99.0.2" {
				t.Errorf("in packet mode, the broker saw %q", seen)
			}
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
