package packaging

import (
	"path/filepath"
	"runtime"
	"testing"

	"sheaf/engine/version"
)

// The packages of this release are the ones that TestUpgrade starts from.
const previousCommit, previousVersion = "03b5272", "0.3.0"

// builtPrevious builds the previous release's packages with its own scripts, and returns their
// path without the extension.
func builtPrevious(t *testing.T) string {
	source, out := t.TempDir(), t.TempDir()
	run(t, "bash", "-eo", "pipefail", "-c", `git -C .. archive "$0" | tar -C "$1" -x`, previousCommit, source)
	run(t, "env", "XZ_OPT=-0", source+"/packaging/build.sh", out, runtime.GOARCH)
	return filepath.Join(out, "sheaf_"+previousVersion+"_"+runtime.GOARCH)
}

// A running hub is upgraded from the previous release, first with apt and then with rpm. It must
// restart with its key, peers and tokens.
func TestUpgrade(t *testing.T) {
	a, root := built(t, runtime.GOARCH), filepath.Join(t.TempDir(), "root")
	needNamespaces(t)
	old := builtPrevious(t)
	run(t, "unshare", "--mount", "debootstrap", "--variant=minbase", "--include=systemd,iproute2,rpm", "bookworm", root)
	for name, path := range map[string]string{"old.deb": old + ".deb", "old.rpm": old + ".rpm", "new.deb": a.deb, "new.rpm": a.rpm} {
		run(t, "cp", path, root+"/srv/"+name)
	}
	write(t, root+"/etc/systemd/system/service.d/patient.conf", "[Service]\nTimeoutSec=infinity\nWatchdogSec=0\n")
	m := boot(t, root)
	// The sites join from a network namespace of their own, where they do not see the hub's tunnel address.
	m.run(t, `ip netns add sites
		ip link add wan up type veth peer name uplink netns sites
		ip address add 192.0.2.1/24 dev wan
		nsenter --net=/run/netns/sites sh -ec 'ip address add 192.0.2.2/24 dev uplink; ip link set uplink up'`)

	// rpm knows nothing of Debian's packages, so it cannot check dependencies.
	for _, format := range []struct{ name, install, list, remove string }{
		{"deb", "apt-get install -y ", "dpkg-query -W sheaf", "dpkg --purge sheaf"},
		{"rpm", "rpm --nodeps -U ", "rpm -q sheaf", "rpm -e sheaf"},
	} {
		t.Run(format.name, func(t *testing.T) {
			defer m.run(t, format.remove+"; rm -rf /etc/sheaf /var/lib/sheaf /srv/sites")
			contains(t, m.run(t, format.install+"/srv/old."+format.name+"; sheaf version"), previousVersion+", commit "+previousCommit)
			token := m.run(t, "sheaf init --broker --endpoint 192.0.2.1 --yes >&2; sheaf invite pump --uses 2")
			join := func(site string) string {
				return m.run(t, "nsenter --net=/run/netns/sites sheaf join -c /srv/sites/"+site+"/sheaf.toml "+token)
			}
			contains(t, join("a"), "This site is pump-1")
			const files = "cd /etc/sheaf; stat -c '%n %U:%G %a' . *; sha256sum * /var/lib/sheaf/peers/*"
			before := m.run(t, files)

			m.run(t, format.install+"/srv/new."+format.name)
			contains(t, m.run(t, format.list), version.Number)
			contains(t, m.run(t, "systemctl is-enabled sheaf; /proc/$(systemctl show -P MainPID sheaf)/exe version"), version.Number+", commit")
			if after := m.run(t, files); after != before {
				t.Errorf("the files were:\n%s\nand are:\n%s", before, after)
			}
			if left := m.run(t, "find /usr/share/doc/sheaf -name '*.go'"); left != "" {
				t.Errorf("the upgrade leaves:\n%s", left)
			}
			contains(t, m.run(t, "sheaf peer list"), "pump-1")
			contains(t, join("b"), "This site is pump-2", "hub answers")
			contains(t, m.run(t, "sheaf set split=on profile=metered"), "2 sites")
		})
	}
}
