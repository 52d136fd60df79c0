package packaging

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
)

// installCommand returns the line of Installing that begins with a prefix.
func installCommand(t *testing.T, prefix string) string {
	t.Helper()
	for line := range strings.Lines(read(t, "../docs/install.md")) {
		if strings.HasPrefix(line, prefix) {
			return strings.TrimSpace(line)
		}
	}
	t.Fatalf("Installing has no command %q", prefix)
	return ""
}

// hubCommand returns the command with which Installing runs a subcommand in the hub's container.
func (c container) hubCommand(t *testing.T, subcommand string) string {
	const prefix = "docker compose exec hub sheaf"
	return c.sheaf + strings.TrimPrefix(installCommand(t, prefix+" "+subcommand), prefix)
}

// newComposeContainer adds the names that Compose and the public DNS would resolve to a new container.
func (n *node) newComposeContainer(s service, volume string) container {
	c := n.newContainer(s, volume)
	write(n.t, c.root+"/etc/hosts", "10.2.0.11 mosquitto\n192.0.2.1 gw.example.net\n")
	run(n.t, "chmod", "-R", "a+rX", c.root+"/etc")
	return c
}

// startComposeHub runs the service "hub" in a new container, with a copy of the node's directory certs.
func (n *node) startComposeHub(volume string) (c container, pid string) {
	s := parseService(n.t, read(n.t, "compose-hub.yaml"), "hub")
	c = n.newComposeContainer(s, volume)
	run(n.t, "cp", "-a", n.work+"/certs", c.root+strings.Split(s.Volumes[1], ":")[1])
	pid = background(n.t, append(n.shell, "exec "+c.sheaf+" "+strings.Join(s.Command, " "))...)
	n.await(n.t, c.sheaf+" peer list")
	return c, pid
}

// startComposeBroker runs mosquitto, whose key only the user of its image can read.
func (n *node) startComposeBroker() {
	t := n.t
	certs := n.work + "/certs"
	run(t, "install", "-d", "-m", "755", certs)
	certtest.Write(t, certs, "gw", certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Hosts: []string{"gw.example.net"}}))
	run(t, "sh", "-ec", `cd "$0"; chmod 644 gw.crt; chmod 600 gw.key; chown 1883 gw.key`, certs)
	write(t, n.work+"/mosquitto.conf", fmt.Sprintf("user root\nallow_anonymous true\nlistener 1883 10.2.0.11\n"+
		"listener 8883 192.0.2.1\ncertfile %[1]s/gw.crt\nkeyfile %[1]s/gw.key\n", certs))

	n.run(t, "ip address add 10.2.0.11 dev lo")
	background(t, append(n.shell, "exec mosquitto -c "+n.work+"/mosquitto.conf")...)
	n.await(t, "mosquitto_pub -h 10.2.0.11 -t ready -n")
}

// The hub runs the commands of Installing. A new container then continues from the volume.
//
//	site 192.0.2.2 -- 192.0.2.1 hub, with mosquitto at 10.2.0.11:1883 and 192.0.2.1:8883
func TestComposeHubInTheImage(t *testing.T) {
	n := newNode(t)
	site := n.addSite()
	site.run(t, "ip link add lan up type bridge; ip address add 192.168.1.1/24 dev lan")
	n.startComposeBroker()
	hub, pid := n.startComposeHub(n.work + "/none")

	tun := readService(t, "tun", n.run(t, hub.hubCommand(t, "invite")))
	gateway := n.newComposeContainer(tun, n.work+"/none")
	background(t, append(site, "exec "+gateway.sheaf+" "+strings.Join(tun.Command, " "))...)
	message := "timeout 60 " + installCommand(t, "mosquitto_rr") + " | grep 'through the tunnel'"
	site.await(t, message)

	adopt := hub.hubCommand(t, "set")
	for _, closed := range []string{"/certs/gw.key", "/certs"} {
		run(t, "sh", "-ec", `chown 999 "$0"; chmod go= "$0"`, hub.root+closed)
		refusal := n.run(t, "! "+adopt+" 2>&1")
		if !strings.Contains(refusal, closed+" belongs to user 999") || strings.Contains(refusal, "sudo") {
			t.Errorf("without access to %s, set says: %s", closed, refusal)
		}
		run(t, "chown", "1883", hub.root+closed)
	}
	contains(t, n.run(t, adopt), "each site terminates TLS for gw.example.net:8883")

	run(t, "kill", pid)
	await(t, "grep", "-q", "State:.Z", "/proc/"+pid+"/status")
	hub, _ = n.startComposeHub(hub.volume)
	site.await(t, message)
	contains(t, n.run(t, hub.sheaf+" set"), "gw.example.net:8883")
}
