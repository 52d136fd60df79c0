//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

var undoCommand = regexp.MustCompile(`(?m)^    (\S.*)$`)

// pasteUndo runs the commands that a purge has printed, each on the host for which it is meant.
func pasteUndo(h *userhost.Host, output string) {
	for _, m := range undoCommand.FindAllStringSubmatch(output, -1) {
		switch command := m[1]; {
		case strings.Contains(command, "ip route"):
			h.LAN.Sh(command)
		case strings.Contains(command, "service mosquitto"):
			h.RestartMosquitto()
		default:
			h.Sh(command)
		}
	}
}

// TestPurge removes two hubs that share a host, and then a site whose bridge has a stored message.
func TestPurge(t *testing.T) {
	plant, hub := installedGateways(t)
	const files = "find /etc/sheaf /var/lib/sheaf /run/sheaf /etc/sysctl.d /etc/mosquitto 2>&1 | sort; ip route show proto 115"
	before := map[*userhost.Host]string{plant: plant.Sh(files), hub: hub.Sh(files)}
	hub.RestartMosquitto()
	followNewBrokerPage(plant, hub)
	plant.UseMosquittoService()
	plant.Sh("echo " + userhost.BrokerPassword + " >/run/pw; sheaf bridge --install --user site --password-file /run/pw --device-password-file /run/pw")

	hub.Sh("sheaf init -c /etc/sheaf/b.toml --pool 10.98.0.0/16 --listen :4748 --endpoint gw.example.net:4748")
	second := hub.Start("cd /etc/sheaf && sheaf up -c b.toml")
	second.AwaitOutput("sheaf is up")
	pasteUndo(hub, hub.Sh("sheaf down --purge --yes -c /etc/sheaf/b.toml"))
	hub.Finish(second, false)
	hub.WantOutput("sheaf peer list && cat /etc/sysctl.d/90-sheaf.conf /etc/mosquitto/conf.d/sheaf.conf", "plant-7.*exit 0")

	// A mount point cannot be deleted, so the first attempt ends halfway.
	const peerFile = " /var/lib/sheaf/peers/plant-7.toml"
	hub.WantOutput("mount --bind"+peerFile+peerFile+" && sheaf down --purge --yes", "busy; the removal is not finished.*exit 2")
	hub.Finish(hub.Gateway, false)
	pasteUndo(hub, hub.Sh("umount"+peerFile+" && sheaf down --purge --yes"))
	hub.RestartMosquitto()
	hub.Sh("mosquitto_pub -q 1 -t anonymous -m again")

	plant.Sh("mosquitto_pub -u device -P " + userhost.BrokerPassword + " -q 1 -t site/n -m stored")
	plant.WantOutput("sheaf down --purge", "undelivered message.*nothing was changed.*exit 2")
	pasteUndo(plant, plant.Sh("sheaf down --purge --yes"))
	plant.Finish(plant.Gateway, false)
	for h, want := range before {
		if got := h.Sh(files); got != want {
			t.Errorf("%s has:\n%s\nBefore, it had:\n%s", h.Name, got, want)
		}
	}
}
