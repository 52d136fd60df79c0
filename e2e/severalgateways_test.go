//go:build linux

package e2e

import (
	"testing"

	"sheaf/e2e/internal/lab"
)

// TestSeveralGateways joins one host to two hubs, which share another host. The hubs' files name no socket, because
// neither hub was running when the other was created.
func TestSeveralGateways(t *testing.T) {
	site, hub := installedGateways(t)
	const first, second = " -c /var/first/sheaf.toml", " -c /var/second/sheaf.toml"
	hub.Sh("sheaf init --endpoint 192.0.2.2" + first)
	hub.Sh("sheaf init --endpoint 192.0.2.2:4748 --pool 10.98.0.0/16" + second)
	startUp(hub, "sheaf up"+first)
	startUp(hub, "sheaf up"+second)
	site.Sh("sheaf join " + printedToken.FindString(hub.Sh("sheaf invite one"+first)))
	join := "sheaf join -c /etc/sheaf/second.toml " + printedToken.FindString(hub.Sh("sheaf invite two"+second))
	site.WantOutput(join, `ok +peer [^\n]*:4748.*exit 0`)
	site.WantOutput(join, "is unchanged.*exit 0")
	hub.WantOutput("sheaf peer list", `\bone `)
	hub.WantOutput("sheaf peer list"+second, `\btwo `)
	hub.Sh(`sed -i '1i control = "/run/sheaf/control"' /var/second/sheaf.toml`)
	hub.WantOutput("sheaf up --check"+second, "another gateway is running.*exit 2")

	// The first tunnel keeps its socket and its interface, although it starts last.
	gateways := []*lab.Process{startUp(site, "sheaf up -c /etc/sheaf/second.toml"), startUp(site, "sheaf up")}
	site.AwaitOutput("ping -c1 -W1 10.98.0.1 && ping -c1 -W1 10.99.0.1 && echo both", "both")
	site.WantOutput("ip route get 10.99.0.1 && sheaf status --json --control /run/sheaf/control", "dev sheaf0.*192.0.2.2:4747")
	for _, g := range gateways {
		site.Finish(g, true)
	}
	const down = "sheaf down -c /etc/sheaf/second.toml >/dev/null && ip route show type unreachable"
	const onlyFirst = `^unreachable 10\.99\.0\.1 [^\n]*\nexit 0`
	site.WantOutput(down, onlyFirst)

	// Two stored files may name the same key.
	site.Sh("sed -i s/second.key/key/ /etc/sheaf/second.toml && sheaf up --refuse -c /etc/sheaf/second.toml")
	site.WantOutput(down, onlyFirst)
}
