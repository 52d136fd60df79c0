package packaging

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// earlyRoutes records the routes at the time when a network manager would start.
const earlyRoutes = `[Unit]
DefaultDependencies=no
After=network-pre.target
Before=sheaf.service
[Service]
Type=oneshot
ExecStart=sh -c 'busybox ip route >/run/early-routes'
[Install]
WantedBy=multi-user.target
`

// localSSH stands in for ssh. It runs a command in the hub's or the site's machine, and fails for any other host.
const localSSH = `ssh() {
	case $1 in root@gw.example.net) pid=%s ;; root@plant-7.example.net) pid=%s ;; *) return 255 ;; esac
	shift
	nsenter --all --target $pid env -i PATH=/usr/sbin:/usr/bin SYSTEMD_BUS_TIMEOUT=1h sh -c "$*"
}
`

// recipe returns the code block of a page that contains a text, as root would run it.
func recipe(t *testing.T, page, text string) string {
	t.Helper()
	for _, block := range regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(read(t, "../"+page), -1) {
		if strings.Contains(block[1], text) {
			return strings.ReplaceAll(block[1], "sudo ", "")
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// reboot shuts the machine down, and boots it with its enabled services and without its links.
func (m machine) reboot(t *testing.T) machine {
	// A container has no udev that would open the TUN driver to the service.
	write(t, m.root+"/etc/tmpfiles.d/tun.conf", "z /dev/net/tun 0666\n")
	run(t, "bash", "-c", "kill -RTMIN+5 "+m.pid())
	await(t, "test", "!", "-e", "/proc/"+m.pid())
	await(t, "test", "!", "-e", filepath.Dir(m.root)+"/.#"+filepath.Base(m.root)+".lck") // systemd-nspawn's lock
	return machine{bootTo(t, m.root, "multi-user.target"), m.root}
}

// TestUnattended follows the manual's recipes for a fleet that nobody visits. Each step builds on the previous ones.
func TestUnattended(t *testing.T) {
	hub, site := bootPair(t)
	for _, m := range []machine{hub, site} {
		write(t, m.root+"/etc/hosts", "127.0.0.1 localhost\n192.0.2.2 gw.example.net\n")
		write(t, m.root+"/etc/systemd/system/early-routes.service", earlyRoutes)
		m.run(t, "systemctl enable early-routes")
	}
	hub.run(t, "echo from afar >/srv/index.html; systemd-run busybox httpd -f -p 1883 -h /srv")
	site.run(t, `busybox ip link add lan type veth; busybox ip address add 10.1.0.1/16 dev lan
		busybox ip link set lan up; busybox ip link set veth0 up`)

	provisionTwice(t, hub, site)
	checkFailingBackup(t, hub)
	restoreFromTimer(t, hub, site)
	hub.run(t, `sheaf peer add old --fingerprint "$(sheaf keygen /srv/old.key)" --allowed 10.7.0.0/16
		sheaf peer remove old`)
	strandAndRecover(t, hub, site)

	// The removed subnet has outlasted one rotation, and now one that no gateway has seen.
	hub.run(t, "systemctl stop sheaf; sheaf rotate-key --finish --force; sheaf rotate-key")
	hub = hub.reboot(t)
	contains(t, hub.run(t, "cat /run/early-routes"), "unreachable 10.1.0.0/16", "unreachable 10.7.0.0/16")
	const remains = "busybox ip route; find /etc/systemd /var/lib -name 'sheaf.service*' -o -name '*.subnets'"
	hub.run(t, "systemctl stop sheaf; sheaf rotate-key --finish --force; sheaf rotate-key; dpkg -r sheaf")
	if left := hub.run(t, remains); left != "" {
		t.Errorf("a removal during a rotation leaves:\n%s", left)
	}

	rebootSite(t, site)
}

const reachesHub = wget + "http://10.99.0.1:1883/ | grep 'from afar'"

func provisionTwice(t *testing.T, hub, site machine) {
	script := fmt.Sprintf(localSSH, hub.pid(), site.pid()) + recipe(t, "docs/operations.md", "#!/bin/sh")
	state := func() string {
		const gateway = "systemctl show -P MainPID sheaf; sha256sum /etc/sheaf/key /etc/sheaf/sheaf.toml"
		return hub.run(t, gateway+"; sheaf invite --list --json") + site.run(t, gateway)
	}

	// The first run is interrupted between the invitation and the join.
	run(t, "sh", "-c", `! sh -c "$0"`, strings.Replace(script, "sheaf join", "false", 1))
	contains(t, hub.run(t, "sheaf invite --list"), "plant-7")
	run(t, "sh", "-c", script)
	site.await(t, reachesHub)

	before := state()
	run(t, "sh", "-c", script)
	if after := state(); after != before {
		t.Errorf("another run has changed\n%s\nto\n%s", before, after)
	}
}

// checkFailingBackup checks that each run without an archive shows as failed. It leaves empty storage in fstab, unmounted.
func checkFailingBackup(t *testing.T, hub machine) {
	hub.run(t, "cp /usr/share/doc/sheaf/examples/unattended/sheaf-backup.service /etc/systemd/system")
	for _, step := range []struct{ fault, prepare, logged string }{
		{"no directory", "true", "No such file"},
		{"no mount", "mkdir /mnt/backup", "not a mountpoint"},
		{"a mount that fails", "echo 'none /mnt/backup unknown nofail' >/etc/fstab", "unknown filesystem"},
		{"full storage", "mount -t tmpfs -o size=64k none /mnt/backup; ! cat /dev/zero >/mnt/backup/filler", "No space left"},
	} {
		hub.run(t, step.prepare+"; systemctl daemon-reload; systemctl reset-failed; ! systemctl start sheaf-backup")
		if failed := hub.run(t, "systemctl --failed"); !strings.Contains(failed, "sheaf-backup.service") {
			t.Errorf("with %s, the failed units are\n%s\nwant sheaf-backup.service", step.fault, failed)
		}
		hub.await(t, "journalctl -u sheaf-backup -u mnt-backup.mount | grep '"+step.logged+"'")
	}
	hub.run(t, "umount /mnt/backup; echo 'none /mnt/backup tmpfs nofail' >/etc/fstab; systemctl daemon-reload")
}

// restoreFromTimer leaves the archive in /sheaf-hub.tar.gz.
func restoreFromTimer(t *testing.T, hub, site machine) {
	write(t, hub.root+"/etc/systemd/system/sheaf-backup.timer.d/soon.conf", "[Timer]\nOnActiveSec=1\nAccuracySec=1\n")
	hub.run(t, recipe(t, "docs/operations.md", "sheaf-backup.timer"))
	hub.await(t, "cp -p $(ls /mnt/backup/sheaf-hub-2*.tar.gz | tail -n 1) /sheaf-hub.tar.gz")
	contains(t, hub.run(t, "stat -c %a /sheaf-hub.tar.gz; systemctl show -P TimersCalendar sheaf-backup.timer"),
		"600", "*:00/5:00")

	hub.run(t, `systemctl disable --now sheaf-backup.timer; dpkg --purge sheaf; rm -r /etc/sheaf; dpkg -i /sheaf.deb
		tar -C / -xzf /sheaf-hub.tar.gz; systemctl enable --now sheaf`)
	site.await(t, reachesHub)

	contains(t, hub.run(t, "sheaf doctor || true"), "is set to install the unreachable routes")
}

// strandAndRecover makes the site forget the hub's new key after a rotation.
func strandAndRecover(t *testing.T, hub, site machine) {
	hub.run(t, "sheaf rotate-key")
	hub.await(t, "sheaf rotate-key --finish")
	site.run(t, "systemctl stop sheaf; rm /var/lib/sheaf/*.settings; systemctl start sheaf")
	site.await(t, `sheaf status --json | grep '"cause": *"key"'`)

	hub.run(t, "cd /\n"+recipe(t, "docs/troubleshooting.md", "sheaf-hub.tar.gz"))
	site.await(t, reachesHub)
}

func rebootSite(t *testing.T, site machine) {
	site = site.reboot(t)
	contains(t, site.run(t, "cat /run/early-routes; systemctl is-active sheaf sheaf-refuse"), "unreachable 10.99.0.1")

	// The service's user owns the key, and a drop-in leaves a stale file behind.
	write(t, site.root+"/etc/systemd/system/sheaf.service.d/moved.conf",
		"[Service]\nExecStart=\nExecStart=/usr/bin/sheaf up -c /etc/sheaf/moved.toml\n")
	site.run(t, "cd /etc/sheaf; cp -p sheaf.toml moved.toml; sed -i s/10.99.0.1/10.98.0.1/ sheaf.toml; chown sheaf key")
	site = site.reboot(t)
	routes := site.run(t, "cat /run/early-routes; systemctl is-active sheaf sheaf-refuse")
	if !strings.Contains(routes, "unreachable 10.99.0.1") || strings.Contains(routes, "10.98.0.1") {
		t.Errorf("with a drop-in, a reboot installs these routes, want only those of the service's file:\n%s", routes)
	}
	site.run(t, "cd /etc/sheaf; mv moved.toml sheaf.toml; chown root key; rm /etc/systemd/system/sheaf.service.d/moved.conf")

	for _, change := range []string{
		"systemctl disable --now sheaf; sheaf down",
		"systemctl enable sheaf; echo invalid >>/etc/sheaf/sheaf.toml",
	} {
		site.run(t, change)
		site = site.reboot(t)
		if routes := site.run(t, "cat /run/early-routes; busybox ip route"); routes != "" {
			t.Errorf("after %q, a reboot installs:\n%s", change, routes)
		}
	}
}
