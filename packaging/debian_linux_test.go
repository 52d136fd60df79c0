package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

func TestExposure(t *testing.T) {
	gate(t)
	out := run(t, "systemd-analyze", "security", "--offline=true", "--threshold=20", "systemd/sheaf.service") // in tenths
	t.Log(out[strings.LastIndex(out, "\n")+1:])
}

func TestServiceEnablesTheBlockAtBoot(t *testing.T) {
	if _, err := exec.LookPath("systemctl"); err != nil {
		t.Skip("needs systemctl")
	}
	root := t.TempDir()
	if err := os.CopyFS(root+"/usr/lib/systemd/system", os.DirFS("systemd")); err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"enable", "disable"} {
		run(t, "systemctl", "--root", root, verb, "sheaf.service")
		links, _ := filepath.Glob(root + "/etc/systemd/system/*/sheaf-refuse.service")
		if want := verb == "enable"; (len(links) > 0) != want {
			t.Errorf("after %q the block has the links %q, want any: %v", verb, links, want)
		}
	}
}

// A shell is a command that runs a script, its last argument, in some place.
type shell []string

func (s shell) run(t *testing.T, script string) string {
	t.Helper()
	return run(t, "env", append(s, script)...)
}

func (s shell) await(t *testing.T, script string) {
	t.Helper()
	await(t, append(s, script)...)
}

// A new Debian gets the .deb, is booted and has a gateway, as docs/install.md says.
func TestDebian(t *testing.T) {
	a, root := built(t, runtime.GOARCH), filepath.Join(t.TempDir(), "root")
	needNamespaces(t)
	run(t, "unshare", "--mount", "debootstrap", "--variant=minbase", "--include=systemd,busybox", "bookworm", root)
	run(t, "cp", a.deb, root+"/sheaf.deb")
	inside := shell{"chroot", root, "sh", "-ec"}
	const installed = "sheaf version; id -nu sheaf; stat -c '%U:%G %a' /etc/sheaf; ls /usr/share/man/man8/sheaf.8.gz"
	contains(t, inside.run(t, "dpkg -i /sheaf.deb; "+installed), runtime.Version(), "root:sheaf 750")

	t.Run("service", func(t *testing.T) { testService(t, root) })

	inside.run(t, "dpkg --purge sheaf; test ! -e /usr/bin/sheaf -a ! -e /var/lib/sheaf; userdel sheaf; rm -rf /etc/sheaf")
	inside.run(t, "rm /bin/systemd-sysusers") // for the other way to make a user
	run(t, "rpm", "--root", root, "--nodeps", "-i", a.rpm)
	contains(t, inside.run(t, installed), runtime.Version(), "root:sheaf 750")
	run(t, "rpm", "--root", root, "-e", "sheaf")
	inside.run(t, "test ! -e /usr/bin/sheaf")
}

func needNamespaces(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("unshare", "--net", "--mount", "--pid", "--cgroup", "--fork", "true").CombinedOutput(); err != nil {
		t.Skipf("this machine lets root make no namespaces: %v: %s", err, out)
	}
}

// The other end, in the same machine.
const farEnd = `key = "key"
listen = "127.0.0.1:4747"
control = "control"
[[peer]]
name = "clients"
fingerprint = [%q, %q]
allowed = ["10.99.0.1"]
[terminate]
prefixes = ["10.2.0.0/24"]
map = {"10.2.0.10:80" = "127.0.0.1:8080"}
`

func testService(t *testing.T, root string) {
	// A busy machine is to fail nothing.
	write(t, root+"/etc/systemd/system/service.d/patient.conf", "[Service]\nTimeoutSec=infinity\nWatchdogSec=0\n")
	m := boot(t, root)
	defer func() {
		if t.Failed() {
			t.Log(m.run(t, "journalctl | grep -vE '0x|\\.go:' | tail -n 100")) // without stacks
		}
	}()
	next := m.run(t, "sheaf keygen /etc/sheaf/key.next")
	write(t, root+"/srv/far.toml", fmt.Sprintf(farEnd, m.run(t, "sheaf keygen /etc/sheaf/key"), next))
	write(t, root+"/srv/index.html", "from afar")
	write(t, root+"/etc/sheaf/sheaf.toml", "price = \"4 EUR/GB\"\n"+
		withPeer(read(t, root+"/usr/share/doc/sheaf/examples/minimal-clients.toml"), m.run(t, "sheaf keygen /srv/key")))
	m.run(t, "systemd-run sheaf up -c /srv/far.toml; systemd-run busybox httpd -f -p 127.0.0.1:8080 -h /srv")
	const carries = "timeout 60 busybox wget -qO- http://10.2.0.10/ | grep 'from afar'"
	const pid = "$(systemctl show -P MainPID sheaf)"

	contains(t, m.run(t, "systemctl enable --now sheaf-refuse; busybox ip route"), "10.2.0.0/24")
	// systemd-networkd must leave that route alone when it configures a new link.
	write(t, root+"/etc/systemd/network/lan.network", "[Match]\nName=lan0\n[Network]\nAddress=192.0.2.1/24\nConfigureWithoutCarrier=yes\n")
	m.run(t, "systemctl start systemd-networkd; busybox ip link add lan0 type veth")
	m.await(t, "busybox ip route | grep lan0")
	contains(t, m.run(t, "busybox ip route"), "10.2.0.0/24")
	m.run(t, "systemctl stop systemd-networkd.socket systemd-networkd; busybox ip link del lan0")
	m.run(t, "systemctl enable --now sheaf; test -S /run/sheaf/control") // started is ready
	contains(t, m.run(t, "cat /proc/"+pid+"/status"), "Uid:\t"+m.run(t, "id -u sheaf")+"\t", "CapEff:\t0000000000001000", "Seccomp:\t2")
	contains(t, m.run(t, "stat -c '%U %a' /etc/sheaf/key /var/lib/sheaf/month"), "root 600", "sheaf 600")
	m.await(t, carries)
	m.await(t, "sheaf status | grep datacentre")
	m.await(t, "sheaf doctor")

	m.run(t, `sed -i 's|"10.2.0.0/24"|&, "10.3.0.0/24"|' /etc/sheaf/sheaf.toml; systemctl reload sheaf`)
	m.await(t, "busybox ip route | grep '10.3.0.0/24 dev sheaf0'; journalctl -u sheaf | grep reloaded")
	m.run(t, "mv /etc/sheaf/key.next /etc/sheaf/key; systemctl reload sheaf")
	m.await(t, "journalctl -u sheaf | grep 'run: systemctl restart sheaf'")
	m.run(t, "dpkg -i /sheaf.deb; systemctl is-enabled sheaf") // an upgrade restarts it
	m.await(t, "sheaf status --json | grep "+next)
	m.await(t, carries)

	write(t, root+"/etc/systemd/system/sheaf.service.d/watch.conf", "[Unit]\nStartLimitIntervalSec=0\n[Service]\nWatchdogSec=6\nRestartSec=0\n")
	contains(t, m.run(t, "systemctl daemon-reload; systemctl restart sheaf; systemctl cat sheaf"), "\nType=notify\n", "\nWatchdogSec=30\n")
	m.await(t, `eval $(systemctl show -p WatchdogTimestampMonotonic -p ActiveEnterTimestampMonotonic sheaf)
		test $((WatchdogTimestampMonotonic - ActiveEnterTimestampMonotonic)) -gt 1000000`)
	m.await(t, "p="+pid+"; test $p != 0; kill -STOP $p")
	m.await(t, `journalctl -u sheaf | grep "result 'watchdog'"`)
	m.run(t, "rm /etc/systemd/system/sheaf.service.d/watch.conf; systemctl daemon-reload")
	m.await(t, carries)

	if left := m.run(t, "dpkg -r sheaf >&2; test -s /etc/sheaf/key; busybox ip route; find /etc/systemd -type l -name 'sheaf*'"); left != "" {
		t.Errorf("a removal leaves:\n%s", left)
	}
}

// withPeer returns an example configuration with a peer that is on loopback, and has that fingerprint.
func withPeer(config, fingerprint string) string {
	config = strings.ReplaceAll(config, "gw.example.net", "127.0.0.1")
	return regexp.MustCompile(`(\w{7}-){7}\w{7}`).ReplaceAllString(config, fingerprint)
}

// boot starts systemd in root until the test ends, with a network of its own, and in a
// cgroup of its own below the test's. This machine need not run systemd.
func boot(t *testing.T, root string) shell { return bootTo(t, root, "basic.target") }

// bootTo is like boot, and waits for the given target of systemd.
func bootTo(t *testing.T, root, target string) shell {
	mount := regexp.MustCompile(`(\S+) cgroup2 rw`).FindStringSubmatch(read(t, "/proc/self/mounts"))
	own := regexp.MustCompile(`(?m)^0::(.*)`).FindStringSubmatch(read(t, "/proc/self/cgroup"))
	if _, err := os.Stat("/dev/net/tun"); err != nil || mount == nil || own == nil {
		t.Skip("needs /dev/net/tun, and cgroup2 mounted for writing")
	}
	group, err := os.MkdirTemp(mount[1]+own[1], "sheaf-test")
	if err != nil {
		t.Skipf("this machine lets root make no cgroup: %v", err)
	}
	t.Cleanup(func() { await(t, "find", group, "-depth", "-type", "d", "-delete") })
	background(t, "sh", "-ec", `echo $$ >"$0/cgroup.procs"; exec unshare --cgroup --pid --kill-child --mount-proc sh -ec "$1" "$2"`, group, `
		mount -t tmpfs none /run
		mount -t tmpfs none /sys/fs/cgroup
		mount -t cgroup2 none /sys/fs/cgroup
		exec systemd-nspawn -q -D "$0" --register=no --keep-unit --link-journal=no --private-network \
			--console=passive --boot systemd.unit=`+target, root)
	procs := group + "/payload/init.scope/cgroup.procs"
	await(t, "grep", "-q", ".", procs)
	var init string
	for pid := range strings.FieldsSeq(read(t, procs)) { // its children pass through there too
		if status, _ := os.ReadFile("/proc/" + pid + "/status"); regexp.MustCompile(`NSpid:.*\t1\n`).Match(status) {
			init = pid
		}
	}
	m := shell{"nsenter", "--all", "--target", init, "env", "-i", "PATH=/usr/sbin:/usr/bin", "SYSTEMD_BUS_TIMEOUT=1h", "sh", "-ec"}
	m.await(t, "systemctl is-active "+target)
	m.run(t, "chmod 666 /dev/net/tun") // its own node, as udev has it on a whole machine
	return m
}

// background runs a command until the test ends, and returns its process id.
func background(t *testing.T, command ...string) string {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return fmt.Sprint(cmd.Process.Pid)
}
