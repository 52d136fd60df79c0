package packaging

import (
	"testing"
)

// With the rules that join prints, a slim router splits the clients on the port of "init --broker", and those on a
// port that the hub names later.
func TestSlimFollowsNamedPorts(t *testing.T) {
	for name, openPort := range map[string]string{
		"nftables": "nft insert rule inet filter input tcp dport 11883 accept",
		"iptables": "iptables -I INPUT -p tcp --dport 11883 -j ACCEPT",
	} {
		t.Run(name, func(t *testing.T) {
			router, centre, lan := newSlimSite(t)
			site, hub := router.withOwnEtc(firewalls[name]), centre.withOwnEtc("")
			hub.run(t, "sheaf init --metered --broker 31883 --endpoint "+centre.wan)
			hub.run(t, `sed -i 's/^reach = .*/reach = ["gateway"]/' /etc/sheaf/sheaf.toml`)
			background(t, append(hub, "exec sheaf up")...)
			hub.await(t, "sheaf peer list")
			centre.reportSources("31883")
			centre.reportSources("11883")
			router.reportSources("11883")
			wantSplit := func(port, opened string) {
				t.Helper()
				if seen := lan.ask("10.99.0.1:"+port) + " " + router.ask("10.99.0.1:"+port); seen != "10.3.0.2 10.99.0.2" {
					t.Errorf("the broker on port %s saw %q", port, seen)
				}
				site.run(t, `sheaf status --json | grep '"opened": *`+opened+`'`)
			}

			joined := site.run(t, "sheaf join "+hub.run(t, "sheaf invite plant --subnet 10.3.0.0/24"))
			site.run(t, firewallCommands(t, joined))
			site.run(t, `sed -i 's/^reach = .*/reach = ["gateway", "local"]/' /etc/sheaf/sheaf.toml`)
			background(t, append(site, "exec sheaf up")...)
			site.await(t, `sheaf status --json | grep '"active": *true'`)
			wantSplit("31883", "2")

			contains(t, hub.run(t, "sheaf set protocols=mqtt@11883"), "In effect")
			wantSplit("11883", "4")
			wantSplit("31883", "6")

			// The router's firewall decides whether the hub reaches the router's own server on that port.
			hub.run(t, "sheaf set --local protocols=mqtt@11883")
			if seen := centre.ask("10.99.0.2:11883"); seen != "" {
				t.Errorf("the hub's settings let %q past the router's firewall", seen)
			}
			site.run(t, openPort)
			if seen := centre.ask("10.99.0.2:11883"); seen != "10.99.0.1" {
				t.Errorf("the router's server saw %q", seen)
			}
		})
	}
}
