package packaging

import (
	"runtime"
	"strings"
	"testing"
)

// The manual's commands set up a site on a read-only root with daemontools, as Venus OS has.
func TestVenusOS(t *testing.T) {
	device, centre, _ := newSlimSite(t)
	hub := centre.withOwnEtc("")
	hub.run(t, "sheaf init --metered --broker --endpoint "+centre.wan)
	background(t, append(hub, "exec sheaf up")...)
	hub.await(t, "sheaf peer list")
	centre.reportSources(mqttPort)

	root, a := t.TempDir(), built(t, runtime.GOARCH)
	run(t, "install", "-Dt", root+"/data/sheaf", a.binary, a.root+"/usr/share/doc/sheaf/packaging/venus/initscript")
	holder := background(t, append(device.withOwnEtc(""), "cd "+root+`
		mkdir -p dev etc proc run service usr var/lib var/log
		for d in bin lib lib64 sbin; do ln -s usr/$d $d; done
		mount --bind . .; cd "$PWD"; mount --bind data data
		for d in usr dev proc; do mount --rbind /$d $d; done
		for d in run service var/lib var/log; do mount -t tmpfs none $d; done
		mount -o remount,bind,ro .; touch data/up
		exec unshare --pid --kill-child chroot . svscan /service`)...)
	await(t, "test", "-e", root+"/data/up")
	site := shell{"nsenter", "--net", "--mount", "--target", holder, "chroot", root, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec"}

	_, section, _ := strings.Cut(read(t, "../docs/install.md"), "## Venus OS")
	commands, _, _ := strings.Cut(strings.Split(section, "```sh\n")[2], "```")
	export, _, _ := strings.Cut(commands, "\n")
	t.Log(site.run(t, strings.Replace(commands, "TOKEN", hub.run(t, "sheaf invite boat"), 1)))
	for range 2 {
		site.await(t, export+`; sheaf status --json | grep '"active": *true'`)
		if seen := device.ask("10.99.0.1:1883"); seen != "10.99.0.2" {
			t.Errorf("the broker saw %q", seen)
		}
		contains(t, site.run(t, "/data/initscript stop; svstat /service/sheaf; cat /var/log/sheaf/current"), "/service/sheaf: down", "sheaf is up")
		site.run(t, `test -s /data/sheaf/month; test ! -e /var/lib/sheaf; /data/initscript start`)
	}
}
