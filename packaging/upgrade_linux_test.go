package packaging

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"sheaf/engine/status"
	"sheaf/engine/version"
	"sheaf/internal/testbed/released"
)

type release struct{ commit, version string }

// releases lists the earlier releases whose packages are upgraded.
var releases = []release{
	{"7a216be", "0.2.0"}, {"03b5272", "0.3.0"}, {"b2455ea", "0.4.0"}, {"0b31ef2", "0.5.0"}, {"da02fac1", "0.6.0"}, {"ed8dd47a", "0.7.0"},
	{"947bef49", "0.8.0"}, {"3fa27bd4", "0.9.0"}, {"440e4b96", "0.10.0"}, {"ca211012", "0.11.0"},
	{"d03f318e", "0.12.0"}, {"47684ea9", "0.13.0"}, {"1d4371eb", "0.14.0"},
}

// built builds a release's packages with its own scripts, unless a test has done so before.
func (r release) built(t *testing.T) artifacts {
	building.Lock()
	defer building.Unlock()
	out := filepath.Join(packages, r.version)
	if !finished[r.version] {
		source := released.Checkout(t, r.commit)
		run(t, "env", "XZ_OPT=-0", released.Toolchain(t, (*exec.Cmd).Run), source+"/packaging/build.sh", out, runtime.GOARCH)
		finished[r.version] = true
	}
	file := filepath.Join(out, "sheaf_"+r.version+"_"+runtime.GOARCH)
	return artifacts{binary: filepath.Join(out, runtime.GOARCH, "usr/bin/sheaf"), deb: file + ".deb", rpm: file + ".rpm"}
}

// A running hub is upgraded from each release, first with apt and then with rpm. It must
// restart with its key, peers and tokens.
func TestUpgrade(t *testing.T) {
	a, root := built(t, runtime.GOARCH), filepath.Join(t.TempDir(), "root")
	needNamespaces(t)
	run(t, "unshare", "--mount", "debootstrap", "--variant=minbase", "--include=systemd,iproute2,rpm", "bookworm", root)
	all := map[string]artifacts{"new": a}
	for _, r := range releases {
		all[r.version] = r.built(t)
	}
	for name, files := range all {
		run(t, "cp", files.deb, root+"/srv/"+name+".deb")
		run(t, "cp", files.rpm, root+"/srv/"+name+".rpm")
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
		for _, old := range releases {
			t.Run(format.name+"-"+old.version, func(t *testing.T) {
				defer m.run(t, format.remove+"; rm -rf /etc/sheaf /var/lib/sheaf /srv/sites")
				contains(t, m.run(t, format.install+"/srv/"+old.version+"."+format.name+"; sheaf version"), old.version+", commit "+old.commit)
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
				m.await(t, "systemctl is-active sheaf-shutdown")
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
}

// A hub on OpenWrt keeps the month and its peers' bills through an upgrade from 0.3.0, which had them
// in memory, and through the next reboot. The service generates the second configuration from UCI.
func TestUpgradeOnOpenWrt(t *testing.T) {
	for name, config := range map[string]string{"file": "/etc/sheaf/sheaf.toml", "uci": "/var/etc/sheaf.toml"} {
		t.Run(name, func(t *testing.T) {
			router, centre, _ := newSlimSite(t)
			old := releases[1].built(t).binary
			hub, site := router.withOwnEtc("touch /etc/openwrt_release; mount -t tmpfs none /var"), centre.withOwnEtc("")
			hub.run(t, old+" init --broker --endpoint "+router.wan+"; sed -i \"1i budget = '1 GB'\" /etc/sheaf/sheaf.toml")
			start := func(host shell, command string) (stop func()) {
				pid := background(t, append(host, "exec "+command)...)
				host.await(t, "sheaf status --json | grep fingerprint")
				return func() {
					run(t, "kill", pid)
					await(t, "grep", "-q", "State:.Z", "/proc/"+pid+"/status")
				}
			}
			counts := func() (month, billed uint64) {
				var s status.Gateway
				if err := json.Unmarshal([]byte(hub.run(t, "sheaf status --json || true")), &s); err != nil {
					t.Fatal(err)
				}
				return s.Month.Bytes, s.Bills.Current.Link
			}
			const generate = "mkdir /var/etc; cd /etc/sheaf; cp sheaf.toml key /var/etc; ln -s $PWD/peers $PWD/invitations /var/etc"
			hub.run(t, generate)
			stop := start(hub, old+" up -c "+config)
			site.run(t, "sheaf join "+hub.run(t, old+" invite plant")+" || true") // No broker answers its check.
			stopSite := start(site, "sheaf up")
			site.await(t, "sheaf ping -c 1 hub")
			stopSite()
			wantMonth, wantBilled := counts()
			stop()

			// The counts may grow by a few bytes, because a hub that starts probes its sites.
			for _, event := range []string{"the upgrade", "a reboot"} {
				stop = start(hub, "sheaf up -c "+config)
				if month, billed := counts(); month < wantMonth || billed < wantBilled || wantBilled == 0 {
					t.Errorf("after %s, the month has %d bytes and the bills %d, want at least %d and %d", event, month, billed, wantMonth, wantBilled)
				}
				stop()
				hub.run(t, "mount -t tmpfs none /var; "+generate)
			}
			if files := hub.run(t, "find /etc/sheaf -name '*.state*'"); files != "" {
				t.Errorf("these files wear the flash:\n%s", files)
			}
		})
	}
}
