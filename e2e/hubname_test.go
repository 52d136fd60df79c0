//go:build linux

package e2e

import (
	"testing"
)

// TestHubNameResolvesIntoTheTunnel overrides the hub's name in /etc/hosts of a running site.
func TestHubNameResolvesIntoTheTunnel(t *testing.T) {
	plant, hub := installedGateways(t)
	hub.Sh("sheaf init --broker --endpoint gw.example.net --pool 10.99.0.0/16,fd00:99::/64")
	hub.StartGateway("sheaf up")
	hub.Enrol("sheaf invite plant")
	plant.Enrol("sheaf join TOKEN --yes")
	plant.StartGateway("sheaf up")
	for _, address := range []string{"10.99.0.1", "fd00:99::1"} {
		plant.Sh("echo " + address + " gw.example.net >/etc/hosts")
		warning := "hub: its name gw.example.net resolves to " + address
		plant.WantOutput("sheaf doctor", "warn +peer +"+warning)
		plant.AwaitOutput("sheaf status", "warning: "+warning)
		plant.Gateway.AwaitOutput("resolves to " + address)
	}
	plant.Sh("echo 192.0.2.2 gw.example.net >/etc/hosts")
	plant.AwaitOutput("sheaf status | grep -c resolves", "^0\n")
	plant.WantOutput("sheaf doctor | grep -c resolves", "^0\n")
}
