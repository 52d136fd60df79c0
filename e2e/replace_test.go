package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// spareHost returns a host on the WAN that has the program, but no configuration.
func spareHost(l *lab, name string, number int) *freshHost {
	h, port := l.freshHost(name), "to-"+name
	h.ip("link add wan0 type veth peer name "+port+" netns "+l.wan.ns, "link set wan0 up", fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", number))
	l.wan.ip("link set " + port + " master br0 up")
	h.sh("install " + sheaf(l.t) + " /usr/bin/sheaf")
	return h
}

// takeLAN moves the cable of another gateway's LAN to this host.
func (h *freshHost) takeLAN(from *freshHost, address string) {
	from.ip("link set lan0 netns " + h.ns)
	h.ip("addr add "+address+" dev lan0", "link set lan0 up")
	h.lan = from.lan
}

// awaitOutput repeats a line until its output matches.
func (h *freshHost) awaitOutput(line, want string) {
	h.lab.t.Helper()
	eventually(h.lab.t, time.Minute, func() string {
		out, _ := h.shell(line).CombinedOutput()
		return missingUnless(regexp.MustCompile(want).Match(out), fmt.Sprintf("%s: %s: want %q in:\n%s", h.name, line, want, out))
	})
}

func TestReplaceHardware(t *testing.T) {
	hosts := operationsLab(t)
	hub, old, client := hosts["the hub"][0], hosts["the site"][0], hosts["a client"][0]
	spare := spareHost(hub.lab, "spare", 3)
	spare.other = hub
	hosts["the new hardware"], hosts["the site"] = []*freshHost{spare}, []*freshHost{spare}
	const file = "/var/lib/sheaf/peers/plant-7.toml"
	invite, rest := cutSteps(t, operationSteps(t, "Replace a site's hardware"), "--replace")
	join, rejoin := cutSteps(t, rest, "sheaf up")

	followSteps(t, hosts, invite)
	client.wantOutput(echoMessage+"10.2.0.10", "returned")
	old.wantOutput("sheaf join "+hub.token, "use the token on the new hardware.*exit 2")
	hub.sh("echo 'memory = ' >>" + file)
	spare.wantOutput("sheaf join "+hub.token, "not in effect.*exit 2")
	before := hub.sh(`sed -i 's/^memory = $/memory = "64 MiB" # by hand/' ` + file + " && cat " + file)
	oldKey, newKey := old.sh("sheaf keygen /etc/sheaf/key 2>/dev/null"), spare.sh("sheaf keygen /etc/sheaf/key 2>/dev/null")

	// The old hardware stays connected, and keeps dialling afterwards.
	spare.takeLAN(old, "10.1.0.1/16")
	followSteps(t, hosts, join)
	client.wantOutput(echoMessage+"10.2.0.10", "returned")
	old.awaitOutput("sheaf status --json", `"state": "refused"`)
	old.wantOutput("ping -c 1 -w 1 10.2.0.10", "exit [^0]")
	unquote := strings.NewReplacer(`'`, "", `"`, "").Replace
	if after := hub.sh("cat " + file); unquote(after) != unquote(strings.Replace(before, strings.TrimSpace(oldKey), strings.TrimSpace(newKey), 1)) || after == before {
		t.Errorf("the peer's file was:\n%s\nand is:\n%s", before, after)
	}
	old.stopGateway()

	spare.sh(`sed -i 's/^\[tun\]/&\nmtu = 1300 # by hand/' /etc/sheaf/sheaf.toml`)
	hub.sh("sheaf peer remove plant-7")
	out := followSteps(t, hosts, rejoin)
	for _, want := range []string{"address is now 10.99.0.3/32", "still running with the previous settings"} {
		if !strings.Contains(out, want) {
			t.Errorf("rejoining does not say %q", want)
		}
	}
	spare.wantOutput("ip address show sheaf0; grep 10.99.0.2 /etc/sheaf/sheaf.toml.previous", "mtu 1300 .*10.99.0.3/32.*exit 0")
	client.wantOutput(echoMessage+"10.2.0.10", "returned")
}

func TestRestoreHub(t *testing.T) {
	hosts := operationsLab(t)
	old, branch, client := hosts["the hub"][0], hosts["the site"][0], hosts["a client"][0]
	hub, late, spare := spareHost(old.lab, "new", 3), spareHost(old.lab, "late", 4), spareHost(old.lab, "spare", 5)
	hosts["the new hub"], hosts["a new site"] = []*freshHost{hub}, []*freshHost{late}
	backup, rest := cutSteps(t, operationSteps(t, "Back up and restore a hub"), "tar ")
	restore, join := cutSteps(t, rest, "doctor")
	used := old.token
	old.enrol("sheaf invite --replace plant-7")
	replacement := old.token
	old.enrol("sheaf invite late")
	invitations := old.sh("sheaf invite --list")

	old.sh("mkdir -p /etc/mosquitto && echo site:secret >/etc/mosquitto/sheaf.passwd")

	// The running gateway is paused, because tar would otherwise fail now and then, as the page says.
	_ = syscall.Kill(-old.gateway.cmd.Process.Pid, syscall.SIGSTOP)
	followSteps(t, hosts, backup)
	_ = syscall.Kill(-old.gateway.cmd.Process.Pid, syscall.SIGCONT)
	old.wantOutput("stat -c %a sheaf-hub.tar.gz", "^600\n")
	old.stopGateway()
	old.ip("link set wan0 down")
	hub.sh("echo " + old.sh("base64 -w 0 sheaf-hub.tar.gz") + " | base64 -d >sheaf-hub.tar.gz")
	hub.takeLAN(old, "10.2.0.1/24")
	branch.sh("sed -i s/192.0.2.2/192.0.2.3/ /etc/hosts")
	hub.other, branch.other, late.other, spare.other, hub.token = branch, hub, hub, hub, old.token

	followSteps(t, hosts, restore)
	hub.wantOutput("cat /etc/mosquitto/sheaf.passwd", "site:secret")
	client.wantOutput(echoMessage+"10.2.0.10", "returned")
	if now := hub.sh("sheaf invite --list"); now != invitations {
		t.Errorf("the invitations were:\n%s\nand are:\n%s", invitations, now)
	}
	// The other hosts still resolve the token's name to the old address.
	followSteps(t, hosts, join)
	late.startGateway("sheaf up")
	late.wantOutput(echoMessage+"10.2.0.10; ip address show sheaf0", "returned.*10.99.0.3/32")
	spare.wantOutput("sheaf join --endpoint 192.0.2.3 "+used, "has been used.*exit 2")
	spare.wantOutput("sheaf join --endpoint 192.0.2.3 "+replacement, "This site is plant-7, with the tunnel address 10.99.0.2.*exit 0")
}
