package packaging

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// A service holds what is needed to run a service of a Compose file without Docker.
type service struct {
	User                             string
	Command, Devices, Volumes, Tmpfs []string
	Environment                      map[string]string
	Capabilities                     []string `yaml:"cap_add"`
}

// readService returns a service as Compose would with a token in its environment.
func readService(t *testing.T, name, token string) service {
	return parseService(t, strings.ReplaceAll(read(t, "compose.yaml"), "${SHEAF_TOKEN:-}", token), name)
}

func parseService(t *testing.T, text, name string) service {
	var file struct{ Services map[string]service }
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		t.Fatal(err)
	}
	return file.Services[name]
}

// A container is a copy of the image that is set up for a service.
type container struct {
	root, volume string // These are paths on this machine.
	sheaf        string // sheaf is the command that runs the program in the container.
}

// newContainer moves the volume in from the directory volume, if that exists. A new volume has the owner and
// mode of the image's directory, as it does under Podman even with nocopy.
func (n *node) newContainer(s service, volume string) container {
	t, root := n.t, n.buildah("mount", n.buildah("from", "--pull-never", "sheaf"))
	_, mount, _ := strings.Cut(s.Volumes[0], ":")
	mount = strings.TrimSuffix(mount, ":nocopy")
	if len(s.Tmpfs) > 0 {
		t.Errorf("the service mounts %q, want no tmpfs, because Docker and Podman differ in its options and its owner", s.Tmpfs)
	}
	run(t, "sh", "-ec", `[ ! -e "$0" ] || { rm -r "$1"; mv "$0" "$1"; }`, volume, root+mount)
	for _, path := range s.Devices {
		run(t, "sh", "-ec", `mkdir -p "${1%/*}"; cp -a "$0" "$1"`, path, root+path)
	}
	capabilities := "-all,+sys_chroot" // The program drops the capability that chroot needs.
	for _, c := range s.Capabilities {
		capabilities += ",+" + strings.ToLower(c)
	}
	command := "env"
	for name, value := range s.Environment {
		command += " " + name + "=" + value
	}
	if s.User == "0:0" {
		command += fmt.Sprintf(" setpriv --bounding-set %s chroot", capabilities)
	} else {
		command += " chroot --userspec=" + cmp.Or(s.User, "65532:65532")
	}
	return container{root: root, volume: root + mount, sheaf: command + " " + root + " /usr/bin/sheaf"}
}

// runService runs a service in a new container, and stop moves its volume back to the directory volume.
func (n *node) runService(host shell, s service, volume string) (sheaf string, stop func()) {
	t, c := n.t, n.newContainer(s, volume)
	pid := background(t, append(host, "exec "+c.sheaf+" "+strings.Join(s.Command, " "))...)
	return c.sheaf, func() {
		run(t, "kill", "-KILL", pid)
		await(t, "grep", "-q", "State:.Z", "/proc/"+pid+"/status")
		run(t, "mv", c.volume, volume)
		if left := run(t, "find", c.root, "-type", "f", "!", "-path", c.root+"/usr/*", "!", "-path", c.root+"/run/*"); left != "" {
			t.Errorf("the container keeps files outside its volume:\n%s", left)
		}
	}
}

// addSite returns a second network namespace. It has the address 192.0.2.2, and the node has 192.0.2.1.
func (n *node) addSite() shell {
	t := n.t
	pid := background(t, "unshare", "--net", "sh", "-ec", `touch "$0/site"; exec sleep infinity`, n.work)
	await(t, "test", "-e", n.work+"/site")
	site := shell{"nsenter", "--net", "--target", pid, "sh", "-ec"}
	n.run(t, "ip link add wan type veth peer name wan netns "+pid+"; ip address add 192.0.2.1/24 dev wan; ip link set wan up")
	site.run(t, "ip link set lo up; ip address add 192.0.2.2/24 dev wan; ip link set wan up")
	return site
}

// Each service joins with a token. A new container then starts from the volume, without the token.
//
//	site 192.0.2.2 -- 192.0.2.1 hub, with the web server at 10.99.0.1:1883
func TestComposeInTheImage(t *testing.T) {
	n := newNode(t)
	site := n.addSite()
	hub := func(args string) string { return fmt.Sprintf("%s %s -c %s/hub/sheaf.toml", n.sheaf, args, n.work) }
	n.run(t, hub("init --endpoint 192.0.2.1 --broker --metered"))
	// The socket must stay out of this machine's /run. If the machine has a gateway, init has already set the key.
	run(t, "sed", "-i", "-e", "1i control = 'control'", "-e", "/^control = /d", n.work+"/hub/sheaf.toml")
	background(t, append(n.shell, "exec "+hub("up"))...)
	n.await(t, hub("peer list"))
	background(t, append(n.shell, "exec busybox httpd -f -p 10.99.0.1:1883 -h "+n.work)...)

	for name, server := range map[string]string{"forward": "127.0.0.1", "tun": "10.99.0.1"} {
		for _, token := range []string{n.run(t, hub("invite "+name)), ""} {
			sheaf, stop := n.runService(site, readService(t, name, token), n.work+"/volume-"+name)
			site.await(t, wget+"http://"+server+":1883/ | grep 'from afar'")
			site.run(t, sheaf+" set --local budget=500MB")
			contains(t, site.run(t, sheaf+" status"), "500")
			report := site.run(t, sheaf+" doctor || true") // This root has no /proc, so some checks fail.
			if !strings.Contains(report, "/var/lib/sheaf/key, fingerprint") || strings.Contains(report, "other users") {
				t.Errorf("doctor reports:\n%s", report)
			}
			stop()
		}
	}
}
