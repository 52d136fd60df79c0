package packaging

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

const blockingGateway = `key = "key"
[tun]
address = "10.99.0.1"
[[peer]]
name = "hub"
fingerprint = %q
endpoint = "127.0.0.1:4747"
allowed = ["10.2.0.0/24", "fd02::/64"]
`

// newHostWithoutSystemd returns a host with its own network, /etc, /run, /var/lib and /usr/local. It has the program below
// prefix, and the unreachable routes of a stopped gateway.
func newHostWithoutSystemd(t *testing.T, prefix string) shell {
	program, dir := built(t, runtime.GOARCH).binary, t.TempDir()
	needNamespaces(t)
	write(t, dir+"/etc/sheaf/sheaf.toml", fmt.Sprintf(blockingGateway, run(t, program, "keygen", dir+"/hub.key")))
	holder := background(t, "unshare", "--net", "--mount", "sh", "-ec", `cd "$0"
		cp -a /etc/alternatives etc; mount --bind etc /etc
		for d in /run /var/lib /usr/local; do mount -t tmpfs none $d; done
		mkdir -p "$2/bin"; ln -s "$1" "$2/bin/sheaf"; ip link set lo up
		touch up; exec sleep infinity`, dir, program, prefix)
	await(t, "test", "-e", dir+"/up")
	source := run(t, "pwd")
	host := shell{"nsenter", "--net", "--mount", "--target", holder, "env", "-i", "-C", source, "PATH=" + prefix + "/bin:/usr/sbin:/usr/bin", "sh", "-ec"}
	contains(t, host.run(t, "sheaf keygen /etc/sheaf/key; sheaf up --refuse >/dev/null; "+unreachableRoutes), "10.2.0.0/24", "fd02::/64")
	return host
}

const unreachableRoutes = "ip route show type unreachable; ip -6 route show type unreachable"

// Each kind of removal unblocks the peers' subnets, and no upgrade does.
func TestRemovalWithoutSystemd(t *testing.T) {
	_, err := os.Stat("/usr/bin/sheaf") // The host shares this machine's /usr/bin.
	hasPackage := err == nil
	for name, tt := range map[string]struct {
		prefix, command string
		staysBlocked    bool
	}{
		"dpkg removes":                {"/usr/local", "sh scripts/preremove remove", false},
		"rpm removes":                 {"/usr/local", "sh scripts/preremove 0", false},
		"dpkg upgrades":               {"/usr/local", "sh scripts/preremove upgrade 9.0.0", true},
		"dpkg retries an upgrade":     {"/usr/local", "sh scripts/preremove failed-upgrade 0.8.0", true},
		"rpm upgrades":                {"/usr/local", "sh scripts/preremove 1", true},
		"make uninstall":              {"/usr/local", "./install.sh uninstall '' /usr/local", false},
		"with another prefix":         {"/run/opt", "./install.sh uninstall '' /run/opt", hasPackage},
		"beside another installation": {"/run/opt", "cp -a /run/opt/bin /usr/local; ./install.sh uninstall '' /run/opt", true},
		"with DESTDIR":                {"/usr/local", "./install.sh uninstall /run/staged /usr/local", true},
	} {
		t.Run(name, func(t *testing.T) {
			host := newHostWithoutSystemd(t, tt.prefix)
			if out := host.run(t, tt.command+" 2>&1"); strings.Contains(out, "Warning") {
				t.Errorf("it warns:\n%s", out)
			}
			if left := host.run(t, unreachableRoutes); (left != "") != tt.staysBlocked {
				t.Errorf("the unreachable routes are %q", left)
			}
		})
	}
}

// If the removal cannot delete the routes, it prints commands that work without the program.
func TestRemovalReportsRemainingRoutes(t *testing.T) {
	wantWarning := func(t *testing.T, host shell) (commands string) {
		t.Helper()
		warning, commands, _ := strings.Cut(host.run(t, "sh scripts/preremove remove 2>&1"), "run as root:")
		contains(t, warning, "Warning")
		return commands
	}
	wantCure := func(t *testing.T, host shell, commands string) {
		t.Helper()
		if left := host.run(t, commands+"\n"+unreachableRoutes); left != "" {
			t.Errorf("%q leaves:\n%s", commands, left)
		}
	}
	t.Run("no configuration", func(t *testing.T) {
		host := newHostWithoutSystemd(t, "/usr/local")
		host.run(t, "rm /etc/sheaf/sheaf.toml")
		wantCure(t, host, wantWarning(t, host))
	})
	t.Run("a running gateway", func(t *testing.T) {
		host := newHostWithoutSystemd(t, "/usr/local")
		gateway := background(t, append(host, "exec sheaf up")...)
		host.await(t, "sheaf status --json | grep fingerprint")
		commands := wantWarning(t, host)
		run(t, "kill", gateway)
		await(t, "grep", "-q", "State:.Z", "/proc/"+gateway+"/status")
		wantCure(t, host, commands)
	})
}
