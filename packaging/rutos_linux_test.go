package packaging

import (
	"fmt"
	"runtime"
	"testing"
)

// rutOS gives a router the layout of RutOS 7.14, where only /etc, /usr/local and /var are writable.
// It installs the package's files from the directory $data.
const rutOS = `
	mount -t tmpfs none /var; mount -t tmpfs none /usr/local
	mkdir -p /usr/local/usr/lib; ln -s /etc usr/lib /usr/local
	tar -C "$data" -c . | tar -C /usr/local --keep-directory-symlink -x
	echo 'exec busybox ash /etc/rc.sh "" "" "$2"' >/etc/rc.common
	sed -i "s/enabled '0'/enabled '1'/; s/# option config_file/option config_file/" /etc/config/sheaf`

// earlierRedirect adds the key redirect, which a stored file may have, and its rules for firewall3.
const earlierRedirect = `sed -i '/^\[split\]/a redirect = 4748' /etc/sheaf/sheaf.toml
	echo 'add() { p=$1; shift; $p -t nat -C "$@" 2>/dev/null || $p -t nat -I "$@"; }' >/etc/sheaf/redirect.sh
	echo 'add iptables PREROUTING -i br-lan -s 10.3.0.0/24 -d 10.99.0.1/32 -p tcp -m multiport --dports 1883,4222 -j REDIRECT --to-ports 4748' >>/etc/sheaf/redirect.sh
	echo 'add iptables OUTPUT -o sheaf0 -p tcp ! --sport 12000:14999 -m multiport --dports 1883,4222 -j REDIRECT --to-ports 4748' >>/etc/sheaf/redirect.sh
	uci set firewall.sheaf_redirect.path=/etc/sheaf/redirect.sh; /etc/init.d/firewall reload`

// A router with RutOS and firewall3 has joined a hub, and has NAT rules of its own. Its package is then removed, and installed again.
func TestRutOS(t *testing.T) {
	router, centre, lan := newSlimSite(t)
	control, data := unpackIPK(t, ipkPath(cpus[runtime.GOARCH].ipk))
	write(t, data+"/etc/rc.sh", read(t, "testdata/rc.sh"))
	site, hub := router.withOwnEtc(fmt.Sprintf("%s; data=%s %s", firewalls["firewall3"], data, rutOS)), centre.withOwnEtc("")
	site.run(t, "mount -o remount,bind,ro /; PKG_ROOT=/usr/local/ "+control+"/preinst install")
	hub.run(t, "sheaf init --metered --broker --endpoint "+centre.wan)
	background(t, append(hub, "exec sheaf up")...)
	hub.await(t, "sheaf peer list")
	centre.reportSources(mqttPort)

	const rules = "iptables -t nat -S"
	foreign := site.run(t, "iptables -t nat -A PREROUTING -p tcp --dport 80 -j REDIRECT --to-ports 47480; "+rules)
	site.run(t, firewallCommands(t, site.run(t, "sheaf join "+hub.run(t, "sheaf invite plant --subnet 10.3.0.0/24"))))
	site.run(t, earlierRedirect)

	for range 2 {
		command := site.run(t, "/etc/init.d/sheaf start_service | sed -n 's/^command //p'")
		contains(t, command, "/usr/local/usr/bin/sheaf up")
		site.run(t, "echo "+background(t, append(site, "exec "+command)...)+" >/var/pid")
		site.await(t, `sheaf status --json | grep '"active": *true'`)
		if seen := lan.ask("10.99.0.1:1883"); seen != "10.3.0.2" {
			t.Errorf("the broker saw %q", seen)
		}
		site.run(t, `sheaf status --json | grep '"opened": *1'`)
		contains(t, site.run(t, "sheaf doctor || true"), "rules that send clients on the LAN and programs on this host")

		contains(t, site.run(t, "/etc/init.d/sheaf shutdown; sheaf status 2>&1 || true"), "start one with")
		contains(t, site.run(t, "sheaf doctor || true"), "redirects clients to port 4748, on which nothing listens")
		for range 2 { // The removal runs the command, and the user may have done so before.
			if left := site.run(t, "/etc/init.d/sheaf down >&2; /etc/init.d/firewall reload; "+rules); left != foreign {
				t.Errorf("the removal leaves\n%s\nexpected\n%s", left, foreign)
			}
		}
	}
}
