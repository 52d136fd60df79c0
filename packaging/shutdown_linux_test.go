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

// userUnit needs the tunnel for its last words, and takes a while before it sends them. Its arguments are the unit that it
// follows, and the site's address.
const userUnit = `[Unit]
After=%s
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=sh -c 'sleep 3; busybox ping -c 1 -W 60 %s >/srv/last-words'
[Install]
WantedBy=multi-user.target
`

// middleUnit comes between the gateway and the broker.
const middleUnit = `[Unit]
After=sheaf.service
Before=mosquitto.service
[Service]
ExecStart=sleep infinity
[Install]
WantedBy=multi-user.target
`

// bystanderUnit has no order with the gateway, and outlasts the broker. The shutdown hangs if the broker waits for it.
const bystanderUnit = `[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=sh -c 'while systemctl -q is-active mosquitto; do sleep 0.2; done'
[Install]
WantedBy=multi-user.target
`

// These names have an escape, as those of many mounts do.
const userName, middleName = `tunnel\x2duser.service`, `in\x2dbetween.service`

// addUnit installs a unit, and starts it now and at each boot.
func (m machine) addUnit(t *testing.T, name, text string) {
	t.Helper()
	write(t, m.root+"/etc/systemd/system/"+name, text)
	m.run(t, "systemctl daemon-reload; systemctl enable --now '"+name+"'")
}

// TestShutdown checks sheaf-shutdown.service on a hub with mosquitto. Each step builds on the previous ones.
func TestShutdown(t *testing.T) {
	hub, site := bootPair(t, "mosquitto", "rpm")
	write(t, hub.root+"/etc/mosquitto/conf.d/test.conf", "listener 1883\nallow_anonymous true\nlog_type all\n")
	hub.run(t, "systemctl start mosquitto; sheaf init --metered --broker --endpoint 192.0.2.2 --yes")
	hub.run(t, "sheaf set split.window=15m split.heartbeat=15m")
	site.run(t, "sheaf join --yes "+hub.run(t, "sheaf invite plant"))

	siteAddress := site.run(t, `busybox ip -4 -o address show sheaf0 | sed -E 's|.* inet ([0-9.]+).*|\1|'`)
	hub.addUnit(t, userName, fmt.Sprintf(userUnit, "sheaf.service", siteAddress))
	hub.addUnit(t, "bystander.service", bystanderUnit)
	hub = rebootWithHeldMessages(t, hub, site, "unordered")

	// The broker follows the gateway only through another service, and so does the tunnel's user.
	hub.addUnit(t, middleName, middleUnit)
	hub.addUnit(t, userName, fmt.Sprintf(userUnit, middleName, siteAddress))
	hub = rebootWithHeldMessages(t, hub, site, "broker-after-a-service")
	hub.run(t, "systemctl disable --now '"+middleName+"'")
	hub.addUnit(t, userName, fmt.Sprintf(userUnit, "sheaf.service", siteAddress))

	write(t, hub.root+"/etc/systemd/system/mosquitto.service.d/late.conf", "[Unit]\nAfter=sheaf.service\n")
	hub.run(t, "systemctl daemon-reload")
	hub = rebootWithHeldMessages(t, hub, site, "broker-after-sheaf")
	hub.run(t, "systemctl is-active sheaf; systemctl is-active mosquitto; ! journalctl -b | grep 'ordering cycle'")

	write(t, hub.root+"/etc/systemd/system/sheaf-shutdown.service.d/override.conf", recipe(t, "docs/operations.md", "After=my-broker"))
	hub.run(t, `systemctl disable --now mosquitto; cp /lib/systemd/system/mosquitto.service /etc/systemd/system/my-broker.service
		systemctl daemon-reload; systemctl enable --now my-broker`)
	hub = rebootWithHeldMessages(t, hub, site, "another-broker")
	hub.run(t, "systemctl disable --now '"+userName+"'")

	// The reboot returns once multi-user.target is reached. Only the unit itself may wait for a broker.
	write(t, hub.root+"/etc/systemd/system/rabbitmq-server.service", hungUnit)
	hub.run(t, "systemctl enable rabbitmq-server")
	hub = hub.reboot(t)
	contains(t, hub.run(t, "systemctl is-active sheaf; systemctl list-jobs"), "sheaf-shutdown.service")
	hub.run(t, "systemctl disable --now rabbitmq-server; dpkg -r sheaf")

	checkInstallations(t, hub)
}

// rebootWithHeldMessages reboots the hub while the site holds messages on a topic, all of which must reach the broker.
// The unit userName must reach the site before that.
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

	write(t, hub.root+"/srv/last-words", "")
	hub = hub.reboot(t)
	if got := read(t, hub.root+"/srv/last-words"); !strings.Contains(got, "1 packets received") {
		t.Errorf("%s: a service that is ordered after the gateway got no answer through the tunnel as it stopped:\n%s", topic, got)
	}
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
			hub.await(t, "! systemctl list-jobs | grep sheaf-shutdown") // Nothing else waits for the unit's stop.
			const remains = "systemctl list-units --no-legend 'sheaf-shutdown*'; find /usr -name 'sheaf-shutdown*'"
			if left := hub.run(t, remains); left != "" {
				t.Errorf("the removal leaves:\n%s", left)
			}
		})
	}
}
