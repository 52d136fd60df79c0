//go:build linux

package e2e

import (
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// brokersClients lists the broker's connections on the hub.
const brokersClients = "ss -Htn state established sport = :1883"

// admitOnlyLoopback adds the firewall rules that keep the broker's port to one source address.
func admitOnlyLoopback(hub *userhost.Host) {
	hub.Sh(`nft 'table inet local_only { chain input { type filter hook input priority 0; ` +
		`tcp dport 1883 ip saddr 127.0.0.1 accept; tcp dport 1883 drop; }; }'`)
}

// TestRootlessHubLosesItsAddress replaces the address from which a hub connects to its broker on loopback.
func TestRootlessHubLosesItsAddress(t *testing.T) {
	site, hub := rootlessHosts(t)
	hub.IP("address add 172.20.0.5/32 dev lo") // The host lists the addresses of this interface first.
	gateway := followRootlessPage(t, site, hub, "gw.example.net")
	subscriber := site.Start("exec mosquitto_sub -h 127.0.0.1 -p 1884 -t t -k 3600")
	hub.AwaitOutput(brokersClients, `127\.0\.0\.1:1883 +172\.20\.0\.5:`)
	site.Sh("mosquitto_pub -h 127.0.0.1 -p 1884 -t t -q 1 -r -m before")
	subscriber.AwaitOutput("before")

	hub.IP("address add 172.20.0.6/32 dev lo", "address del 172.20.0.5/32 dev lo")
	gateway.AwaitOutput("lost their source address")
	hub.AwaitOutput(brokersClients, `127\.0\.0\.1:1883 +172\.20\.0\.6:`)
	hub.Sh("mosquitto_pub -h 127.0.0.1 -t t -q 1 -r -m after")
	subscriber.AwaitOutput("after")
}

// TestRootlessHubBehindAPortRule checks that the commands find a firewall that admits only local clients.
func TestRootlessHubBehindAPortRule(t *testing.T) {
	_, hub := rootlessHosts(t)
	hub.Sh(asOrdinaryUser("sheaf init --userspace -c hub/sheaf.toml --broker 1883 --endpoint gw.example.net"))
	check, doctor := asOrdinaryUser("sheaf up --check -c hub/sheaf.toml"), asOrdinaryUser("sheaf doctor -c hub/sheaf.toml")
	hub.Sh(check)

	admitOnlyLoopback(hub)
	hub.WantOutput(check, `sites cannot use 127\.0\.0\.1:1883.*local = true in \[terminate\].*exit 2`)
	hub.WantOutput(doctor, `FAIL +terminate.*sites cannot use 127\.0\.0\.1:1883.*local = true in \[terminate\]`)

	hub.StopMosquitto()
	hub.Sh(check) // A server that is down must not prevent an upgrade.
	hub.RestartMosquitto()

	hub.Sh(asOrdinaryUser(`sed -i '/^\[terminate\]/a local = true' hub/sheaf.toml`))
	hub.Sh(check)
	hub.WantOutput(doctor, `server 127\.0\.0\.1:1883 accepts connections`)
}

// TestUpstreamOnLoopback checks where a broker whose name is on loopback sees the sites of a hub with a TUN interface.
func TestUpstreamOnLoopback(t *testing.T) {
	site, hub := installedGateways(t)
	hub.RestartMosquitto()
	hub.Sh("echo 127.0.0.1 broker.example.net >>/etc/hosts")
	hub.Sh("sheaf init --endpoint 192.0.2.2 --broker mqtt://broker.example.net")
	token := printedToken.FindString(hub.Sh("sheaf invite plant-7"))
	gateway := startUp(hub, "sheaf up")
	startUp(site, "sheaf join --up -c /var/site/sheaf.toml --forward 1884 "+token)
	wantEchoAt(site, 1884)
	site.Start("exec mosquitto_sub -h 127.0.0.1 -p 1884 -t t")
	hub.AwaitOutput(brokersClients, `127\.0\.0\.1:1883 +10\.99\.0\.1:`)

	admitOnlyLoopback(hub)
	const finding = `sites cannot use broker\.example\.net:1883.*not 10\.99\.0\.1,.*local = true in \[\[upstream\]\]`
	hub.WantOutput("sheaf up --check", finding+".*exit 2")
	hub.WantOutput("sheaf doctor", "FAIL +upstream.*"+finding)
	hub.WantOutput("sheaf doctor 10.99.0.1:1883", "FAIL +server.*does not answer")

	hub.Finish(gateway, true) // The tunnel address goes with it, and the firewall might admit that one.
	hub.WantOutput("sheaf up --check", `warning: sites may be unable to use.*admit 10\.99\.0\.1,.*exit 0`)

	hub.Sh(`sed -i '/^\[\[upstream\]\]/a local = true' /etc/sheaf/sheaf.toml`)
	startUp(hub, "sheaf up")
	wantEchoAt(site, 1884)
}
