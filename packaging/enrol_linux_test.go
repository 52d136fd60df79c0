package packaging

import (
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// A machine is a running Debian system, whose files are under root.
type machine struct {
	shell
	root string
}

func (m machine) pid() string { return m.shell[slices.Index(m.shell, "--target")+1] }

// network returns a shell that runs this host's programs in the machine's network namespace.
func (m machine) network() shell { return shell{"nsenter", "--net", "--target", m.pid(), "sh", "-ec"} }

// bootPair starts two new Debian machines with the .deb, and with any further packages.
//
//	site 192.0.2.1 -- 192.0.2.2 hub
func bootPair(t *testing.T, further ...string) (hub, site machine) {
	a, dir := built(t, runtime.GOARCH), t.TempDir()
	needNamespaces(t)
	hubRoot, siteRoot := filepath.Join(dir, "hub"), filepath.Join(dir, "site")
	include := "--include=" + strings.Join(append(further, "systemd", "busybox"), ",")
	run(t, "unshare", "--mount", "debootstrap", "--variant=minbase", include, "bookworm", hubRoot)
	run(t, "cp", a.deb, hubRoot+"/sheaf.deb")
	run(t, "chroot", hubRoot, "dpkg", "-i", "/sheaf.deb")
	write(t, hubRoot+"/etc/systemd/system/service.d/patient.conf", "[Service]\nTimeoutSec=infinity\nWatchdogSec=0\n")
	run(t, "cp", "-a", hubRoot, siteRoot)
	hub, site = machine{boot(t, hubRoot), hubRoot}, machine{boot(t, siteRoot), siteRoot}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(hub.run(t, "journalctl -u sheaf -n 50"), site.run(t, "journalctl -u sheaf -n 50"))
		}
	})
	linkPair(t, hub, site)
	return hub, site
}

// linkPair connects two machines, with the addresses of bootPair.
func linkPair(t *testing.T, hub, site machine) {
	hub.network().run(t, "ip link add wan type veth peer name wan netns "+site.pid())
	site.run(t, "busybox ip address add 192.0.2.1/24 dev wan; busybox ip link set wan up")
	hub.run(t, "busybox ip address add 192.0.2.2/24 dev wan; busybox ip link set wan up")
}

// Two new Debian machines with the .deb become a working pair with three commands and one token.
func TestEnrolment(t *testing.T) {
	hub, site := bootPair(t)
	hub.run(t, "echo from afar >/srv/index.html; systemd-run busybox httpd -f -p 1883 -h /srv")
	const carries = "timeout 60 busybox wget -qO- http://10.99.0.1:1883/ | grep 'from afar'"

	// The service must be able to read the files whatever root's umask is.
	t.Log(hub.run(t, "umask 077; sheaf init --broker --yes"))
	token := hub.run(t, "umask 077; sheaf invite plant")
	joined := site.run(t, "umask 077; sheaf join --yes "+token)
	t.Log(joined)
	contains(t, joined, "10.99.0.1:1883 accepts")
	for _, m := range []machine{site, hub} {
		contains(t, m.run(t, "systemctl is-enabled sheaf; stat -c '%U %a' /etc/sheaf/key; sheaf doctor"), "root 600")
	}
	// A restart would end the clients' connections.
	for m, repeat := range map[*machine]string{&site: "sheaf join --refresh --yes", &hub: "sheaf init --broker --yes"} {
		const processID = "systemctl show -P MainPID sheaf"
		before := m.run(t, processID)
		contains(t, m.run(t, repeat), "keeps running")
		if m.run(t, processID) != before {
			t.Errorf("%q has restarted the service", repeat)
		}
	}
	hub.run(t, "systemctl restart sheaf; sheaf status | grep plant")
	site.await(t, carries)

	// The service can replace the key in a file that root owns, although it may not change owners.
	token = hub.run(t, "chown root: /var/lib/sheaf/peers/plant.toml; umask 077; sheaf invite --replace plant")
	// That token also outlasts a restore on a host where the service's user has another ID.
	hub.run(t, `systemctl stop sheaf; tar -C / -czf /srv/backup etc/sheaf var/lib/sheaf
		dpkg --purge sheaf; rm -r /etc/sheaf; userdel sheaf; useradd --system --user-group --uid 777 sheaf; dpkg -i /sheaf.deb
		tar -C / -xzf /srv/backup; systemctl enable --now sheaf`)
	site.await(t, carries)
	contains(t, site.run(t, "systemctl stop sheaf; rm /etc/sheaf/*; sheaf join --yes "+token), "This site is plant,", "10.99.0.1:1883 accepts")

	// A site that joins again gets its new address by a restart of the service.
	token = hub.run(t, "sheaf peer remove plant >&2; sheaf invite plant")
	contains(t, site.run(t, "sheaf join --yes "+token), "address is now 10.99.0.3/32", "10.99.0.1:1883 accepts")
	site.await(t, carries)

	// This invitation precedes the service's first start, so systemd has to hand it over.
	token = hub.run(t, "systemctl stop sheaf; rm -r /var/lib/sheaf /etc/sheaf/*; sheaf init --broker >&2; sheaf invite router; systemctl start sheaf")
	site.run(t, "dpkg -r sheaf; rm -r /etc/sheaf")
	run(t, "cp", built(t, runtime.GOARCH+"-slim").binary, site.root+"/usr/bin/sheaf")
	run(t, "install", "-D", "-t", site.root+"/srv", "testdata/rc.sh", "testdata/router.sh", "openwrt/sheaf/files/sheaf.init", "openwrt/sheaf/files/sheaf.config")
	contains(t, site.run(t, "unshare --mount sh -e /srv/router.sh sheaf join --yes "+token), "Started the sheaf service", "10.99.0.1:1883 accepts")
	site.await(t, carries)
}
