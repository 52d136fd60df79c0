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

// builtRelease builds the last release's packages with its own scripts, unless a test has done so before.
func builtRelease(t *testing.T) artifacts {
	building.Lock()
	defer building.Unlock()
	out := filepath.Join(packages, released.Version)
	if !finished[released.Version] {
		source := released.Checkout(t)
		run(t, "env", "XZ_OPT=-0", released.Toolchain(t, (*exec.Cmd).Run), source+"/packaging/build.sh", out, runtime.GOARCH)
		finished[released.Version] = true
	}
	file := filepath.Join(out, "sheaf_"+released.Version+"_"+runtime.GOARCH)
	return artifacts{binary: filepath.Join(out, runtime.GOARCH, "usr/bin/sheaf"), deb: file + ".deb", rpm: file + ".rpm"}
}

// A running hub is upgraded from the last release, first with apt and then with rpm. It must
// restart with its key, peers and tokens.
func TestUpgrade(t *testing.T) {
	a, root := built(t, runtime.GOARCH), filepath.Join(t.TempDir(), "root")
	needNamespaces(t)
	run(t, "unshare", "--mount", "debootstrap", "--variant=minbase", "--include=systemd,iproute2,rpm", "bookworm", root)
	for name, files := range map[string]artifacts{"old": builtRelease(t), "new": a} {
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
		t.Run(format.name, func(t *testing.T) {
			defer m.run(t, format.remove+"; rm -rf /etc/sheaf /var/lib/sheaf /srv/sites")
			contains(t, m.run(t, format.install+"/srv/old."+format.name+"; sheaf version"), released.Version+", commit "+released.Commit)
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

// A hub on OpenWrt keeps the month and its peers' bills through an upgrade and a reboot, also if it has stored them in memory.
// The service generates the second configuration from UCI.
func TestUpgradeOnOpenWrt(t *testing.T) {
	for name, setup := range map[string]struct{ config, stateDir string }{
		"file": {"/etc/sheaf/sheaf.toml", "/var/lib/sheaf"},
		"uci":  {"/var/etc/sheaf.toml", "/var/etc"},
	} {
		t.Run(name, func(t *testing.T) {
			router, centre, _ := newSlimSite(t)
			old := builtRelease(t).binary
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
			stop := start(hub, old+" up -c "+setup.config)
			site.run(t, "sheaf join "+hub.run(t, old+" invite plant")+" || true") // No broker answers its check.
			stopSite := start(site, "sheaf up")
			site.await(t, "sheaf ping -c 1 hub")
			stopSite()
			wantMonth, wantBilled := counts()
			stop()

			// The counts may grow by a few bytes, because a hub that starts probes its sites.
			const reboot = "mount -t tmpfs none /var; " + generate
			toMemory := "mkdir -p /var/lib/sheaf; cd /etc/sheaf; mv month /var/lib/sheaf; mv sheaf.bills " + setup.stateDir
			for _, event := range []struct{ name, script string }{
				{"the upgrade", "true"}, {"a reboot", reboot}, {"a start with the files in memory", toMemory}, {"the next reboot", reboot},
			} {
				hub.run(t, event.script)
				stop = start(hub, "sheaf up -c "+setup.config)
				if month, billed := counts(); month < wantMonth || billed < wantBilled || wantBilled == 0 {
					t.Errorf("after %s, the month has %d bytes and the bills %d, want at least %d and %d", event.name, month, billed, wantMonth, wantBilled)
				}
				stop()
			}
			if files := hub.run(t, "find /etc/sheaf -name '*.state*'"); files != "" {
				t.Errorf("these files wear the flash:\n%s", files)
			}
		})
	}
}
