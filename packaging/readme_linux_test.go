package packaging

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// section returns the text below a second-level heading of a page.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(read(t, "../"+page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// sudoCommand matches a documented command for root, with its comment.
var sudoCommand = regexp.MustCompile("sudo [^`\n]+")

// followAsRoot runs a text's commands for root in the machine's copy of the source, and returns their output.
func (m machine) followAsRoot(t *testing.T, text string) string {
	t.Helper()
	script := "cd /src"
	for _, command := range sudoCommand.FindAllString(text, -1) {
		if command != "sudo sheaf up" { // The README asks for that only on a host without systemd.
			script += "\n" + command
		}
	}

	output := m.run(t, "exec 2>&1; "+script)
	t.Logf("%s\n%s", script, output)
	return output
}

// debianWithSource returns the root of a new Debian system. It has no Go, so its source in /src is already built.
func debianWithSource(t *testing.T) string {
	const include = "--include=systemd,busybox,iproute2,make,sudo"
	root := filepath.Join(t.TempDir(), "root")
	run(t, "unshare", "--mount", "debootstrap", "--variant=minbase", include, "bookworm", root)
	write(t, root+"/etc/hostname", "localhost\n")
	write(t, root+"/etc/hosts", "127.0.0.1 localhost\n192.0.2.2 gw.example.net\n")
	write(t, root+"/etc/systemd/system/service.d/patient.conf", "[Service]\nTimeoutSec=infinity\nWatchdogSec=0\n")
	// A container inherits forwarding from its host, and has no udev that would open the TUN driver to the service.
	write(t, root+"/etc/sysctl.d/10-default.conf", "net.ipv4.ip_forward=0\n")
	write(t, root+"/etc/tmpfiles.d/tun.conf", "z /dev/net/tun 0666\n")

	run(t, "sh", "-ec", `cd ..; mkdir "$0"; git ls-files -z | xargs -0 cp --parents -t "$0"`, root+"/src")
	run(t, "make", "-C", root+"/src", "build")
	return root
}

// addLANHost makes the machine the default router of a new host, in the /24 that begins with the given three bytes.
func (m machine) addLANHost(t *testing.T, network string) shell {
	ready := filepath.Join(t.TempDir(), "ready")
	pid := background(t, "unshare", "--net", "sh", "-ec", `touch "$0"; exec sleep infinity`, ready)
	await(t, "test", "-e", ready)

	host := shell{"nsenter", "--net", "--target", pid, "sh", "-ec"}
	host.run(t, "ip link add lan type veth peer name lan netns "+m.pid())
	m.run(t, "ip address add "+network+".1/24 dev lan; ip link set lan up")
	host.run(t, "ip address add "+network+".10/24 dev lan; ip link set lan up; ip route add default via "+network+".1")
	return host
}

// bootReadmeHosts boots two systems with their enabled services, and builds the README's network around them.
//
//	device 192.168.1.10 -- site 192.0.2.1 -- 192.0.2.2 hub -- 10.2.0.10 broker
func bootReadmeHosts(t *testing.T, hubRoot, siteRoot string) (hub, site machine, device shell) {
	hub = machine{bootTo(t, hubRoot, "multi-user.target"), hubRoot}
	site = machine{bootTo(t, siteRoot, "multi-user.target"), siteRoot}
	linkPair(t, hub, site)

	config := filepath.Join(t.TempDir(), "mosquitto.conf")
	write(t, config, "listener 1883\nallow_anonymous true\nlog_dest none\n")
	background(t, append(hub.addLANHost(t, "10.2.0"), "exec mosquitto -c "+config)...)
	return hub, site, site.addLANHost(t, "192.168.1")
}

// TestReadmeSurvivesReboot follows the README under systemd, reboots both gateways, and then controls and removes
// them as the manual says. Package e2e follows the same pages on hosts without systemd.
func TestReadmeSurvivesReboot(t *testing.T) {
	const carries = "timeout 60 mosquitto_rr -h 10.2.0.10 -t hello -e hello -m returned | grep returned"
	gate(t)
	needNamespaces(t)
	hubRoot := debianWithSource(t)
	siteRoot := filepath.Join(t.TempDir(), "root")
	run(t, "cp", "-a", hubRoot, siteRoot)
	hub, site, device := bootReadmeHosts(t, hubRoot, siteRoot)

	install := section(t, "README.md", "Install")
	onHub, onSite, _ := strings.Cut(section(t, "README.md", "Bring up a tunnel interface"), "# on the site")
	token := regexp.MustCompile(`sheaf1_\w+`).FindString(hub.followAsRoot(t, install+onHub))
	hub.run(t, "systemctl is-active sheaf")
	site.run(t, "echo "+token+" >/run/token")
	site.followAsRoot(t, install+strings.Replace(onSite, "sheaf join", "sheaf join </run/token", 1))
	site.run(t, "systemctl is-active sheaf")
	device.await(t, carries)

	// This signal makes systemd reboot. systemd-nspawn then exits, and leaves the next boot to its caller.
	for _, m := range []machine{site, hub} {
		run(t, "bash", "-c", "kill -RTMIN+5 "+m.pid())
		await(t, "test", "!", "-e", "/proc/"+m.pid())
	}
	hub, site, device = bootReadmeHosts(t, hubRoot, siteRoot)
	device.await(t, carries)
	hub.run(t, "sudo sheaf doctor")
	site.run(t, "sudo sheaf doctor")

	table := section(t, "docs/operations.md", "Start and stop a gateway")
	withSystemd := regexp.MustCompile("sudo (systemctl|journalctl) [^`]+").FindAllString(table, -1)
	contains(t, site.followAsRoot(t, strings.Join(withSystemd, "\n")), "Stopped sheaf.service", "sheaf is up")
	device.await(t, carries)

	const remains = `find /etc /usr /var /run -iname '*sheaf*'; ip route show proto 115; getent passwd sheaf || true`
	for _, m := range []machine{site, hub} {
		m.followAsRoot(t, section(t, "docs/getting-started.md", "Remove"))
		if left := m.run(t, remains); left != "" {
			t.Errorf("the removal leaves:\n%s", left)
		}
	}
}
