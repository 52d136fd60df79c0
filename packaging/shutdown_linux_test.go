package packaging

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// hungUnit stands in for a broker that never finishes its start. Without default dependencies, no target waits for it.
const hungUnit = `[Unit]
DefaultDependencies=no
Conflicts=shutdown.target
[Service]
Type=oneshot
ExecStart=sleep infinity
[Install]
WantedBy=multi-user.target
`

// TestShutdown checks sheaf-shutdown.service on a hub with mosquitto. Each step builds on the previous ones.
func TestShutdown(t *testing.T) {
	hub, site := bootPair(t, "mosquitto", "rpm")
	write(t, hub.root+"/etc/mosquitto/conf.d/test.conf", "listener 1883\nallow_anonymous true\nlog_type all\n")
	hub.run(t, "systemctl start mosquitto; sheaf init --metered --broker --endpoint 192.0.2.2 --yes")
	hub.run(t, "sheaf set split.window=15m split.heartbeat=15m")
	site.run(t, "sheaf join --yes "+hub.run(t, "sheaf invite plant"))

	hub = rebootWithHeldMessages(t, hub, site, "unordered")

	write(t, hub.root+"/etc/systemd/system/mosquitto.service.d/late.conf", "[Unit]\nAfter=sheaf.service\n")
	hub.run(t, "systemctl daemon-reload")
	hub = rebootWithHeldMessages(t, hub, site, "broker-after-sheaf")
	hub.run(t, "systemctl is-active sheaf; systemctl is-active mosquitto; ! journalctl -b | grep 'ordering cycle'")

	write(t, hub.root+"/etc/systemd/system/sheaf-shutdown.service.d/override.conf", recipe(t, "docs/operations.md", "After=my-broker"))
	hub.run(t, `systemctl disable --now mosquitto; cp /lib/systemd/system/mosquitto.service /etc/systemd/system/my-broker.service
		systemctl daemon-reload; systemctl enable --now my-broker`)
	hub = rebootWithHeldMessages(t, hub, site, "another-broker")

	// The reboot returns once multi-user.target is reached. Only the unit itself may wait for a broker.
	write(t, hub.root+"/etc/systemd/system/rabbitmq-server.service", hungUnit)
	hub.run(t, "systemctl enable rabbitmq-server")
	hub = hub.reboot(t)
	contains(t, hub.run(t, "systemctl is-active sheaf; systemctl list-jobs"), "sheaf-shutdown.service")
	hub.run(t, "systemctl disable --now rabbitmq-server; dpkg -r sheaf")

	checkInstallations(t, hub)
}

// rebootWithHeldMessages reboots the hub while the site holds messages on a topic, all of which must reach the broker.
func rebootWithHeldMessages(t *testing.T, hub, site machine, topic string) machine {
	t.Helper()
	const count = 20
	received := func() int { return strings.Count(read(t, hub.root+"/var/log/mosquitto/mosquitto.log"), "'"+topic+"'") }
	hub.await(t, "systemctl is-active sheaf-shutdown; sheaf peer list | grep 'plant .* current'")
	site.await(t, `sheaf status --json | grep '"active": *true'`)

	// The client stays connected, because its pipe has a writer until it ends.
	dir := t.TempDir()
	client := background(t, append(site.network(), fmt.Sprintf(`cd %s; mkfifo lines; exec 3<>lines; seq %d >&3
		exec stdbuf -oL mosquitto_pub -d -h 10.99.0.1 -k 900 -t %s -l <&3 >log`, dir, count, topic))...)
	await(t, "sh", "-c", fmt.Sprintf("test $(grep -c 'sending PUBLISH' %s/log) = %d", dir, count))
	site.network().await(t, "! ss -Htn dport = 1883 | awk '$3 > 0' | grep .")
	if got := received(); got == count {
		t.Fatalf("%s: the broker has all %d messages before the reboot, want the site to hold some", topic, got)
	}

	hub = hub.reboot(t)
	if got := received(); got != count {
		t.Errorf("%s: the broker got %d held messages at the shutdown, want %d", topic, got, count)
	}
	run(t, "kill", "-KILL", client) // Its next login would flush the next client's messages.
	site.await(t, "! busybox ip link show wan")
	linkPair(t, hub, site)
	return hub
}

// checkInstallations installs and removes sheaf in each way, on a hub that has only its files. The unit must run with
// the gateway, never stop it while the host runs, and go with it.
func checkInstallations(t *testing.T, hub machine) {
	a := built(t, runtime.GOARCH)
	run(t, "cp", a.rpm, hub.root+"/sheaf.rpm")
	run(t, "cp", a.tarball, hub.root+"/sheaf.tar.xz")
	run(t, "sh", "-ec", `mkdir -p "$0/bin"; cd ..; git ls-files -z | xargs -0 cp --parents -t "$0"; cp "$1"/usr/bin/* "$0/bin"`,
		hub.root+"/source", a.root)
	run(t, "sh", "-ec", `xz -d "$0"`, hub.root+"/sheaf.tar.xz")

	const removeArchive = `systemctl disable --now sheaf; tar -tf /sheaf.tar | grep -v '/$' | xargs -d '\n' rm; systemctl daemon-reload`
	for _, way := range []struct{ name, install, remove string }{
		{"deb", "dpkg -i /sheaf.deb", "dpkg -r sheaf"},
		{"rpm", "rpm --nodeps --replacepkgs -U /sheaf.rpm", "rpm -e sheaf"},
		{"tar", "tar --no-overwrite-dir -xf /sheaf.tar; systemctl daemon-reload; systemctl try-restart sheaf", removeArchive},
		{"make", "/source/packaging/install.sh install '' /usr/local", "/source/packaging/install.sh uninstall '' /usr/local"},
	} {
		t.Run(way.name, func(t *testing.T) {
			const gateway = "systemctl is-active sheaf >&2; systemctl show -P MainPID sheaf"
			hub.run(t, "cd /; "+way.install+"; systemctl enable --now sheaf; "+way.install)
			hub.await(t, "systemctl is-active sheaf-shutdown")

			before := hub.run(t, gateway)
			hub.run(t, "systemctl restart my-broker; systemctl restart sheaf-shutdown")
			if after := hub.run(t, gateway); after != before {
				t.Errorf("after restarts of the broker and the unit, the gateway is process %s, want %s", after, before)
			}

			// The unit outlives a gateway that exits by itself.
			hub.run(t, "kill "+before)
			hub.await(t, "test $(systemctl show -P ActiveState sheaf) = inactive")
			hub.run(t, "cd /; "+way.remove)
			const remains = "systemctl list-units --no-legend 'sheaf-shutdown*'; find /usr -name 'sheaf-shutdown*'"
			if left := hub.run(t, remains); left != "" {
				t.Errorf("the removal leaves:\n%s", left)
			}
		})
	}
}
