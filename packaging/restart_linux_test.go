package packaging

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestRestart checks the handover through systemd's store, with a subscriber on the site and mosquitto on the hub.
func TestRestart(t *testing.T) {
	hub, site := bootPair(t, "mosquitto")
	write(t, hub.root+"/etc/mosquitto/conf.d/test.conf", "listener 1883\nallow_anonymous true\n")
	hub.run(t, "systemctl start mosquitto; sheaf init --metered --broker --endpoint 192.0.2.2 --yes")
	site.run(t, "sheaf join --yes "+hub.run(t, "sheaf invite plant"))
	site.await(t, `sheaf status --json | grep '"active": *true'`)

	log := filepath.Join(t.TempDir(), "log")
	background(t, append(site.network(), "exec stdbuf -oL mosquitto_sub -d -h 10.99.0.1 -t down >"+log)...)
	await(t, "grep", "-q", "SUBACK", log)

	for i, script := range []string{"systemctl restart sheaf", "dpkg -i /sheaf.deb"} {
		for j, m := range []machine{hub, site} {
			m.run(t, script)
			message := fmt.Sprintf("message-%d-%d", i, j)
			hub.network().run(t, "mosquitto_pub -t down -m "+message)
			await(t, "grep", "-q", message, log)
			if logins := strings.Count(read(t, log), "sending CONNECT"); logins != 1 {
				t.Fatalf("after %q on machine %d, the client has logged in %d times, want once", script, j, logins)
			}
		}
	}

	// Whatever keeps the next process from taking over, the interface must not stay without a gateway.
	const (
		dropIn = "/etc/systemd/system/sheaf.service.d/test.conf"
		isGone = "! busybox ip link show sheaf0"
	)
	write(t, site.root+dropIn, "[Service]\nReadWritePaths=/missing\n")
	site.run(t, "systemctl daemon-reload; ! systemctl restart sheaf")
	site.await(t, isGone)
	site.await(t, "systemctl show -P SubState sheaf | grep auto-restart")
	site.run(t, "rm "+dropIn+"; systemctl daemon-reload; systemctl restart sheaf")

	run(t, "cp", builtRelease(t).binary, site.root+"/srv/older")
	site.run(t, "install /srv/older /usr/bin/sheaf; systemctl restart sheaf; journalctl -u sheaf | grep 'cannot take over'")

	hub.run(t, "systemctl stop sheaf; "+isGone)
}
