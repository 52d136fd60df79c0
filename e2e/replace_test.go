//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// spareHost returns a host on the WAN that has the program, but no configuration.
func spareHost(l *lab.Lab, name string, number int) *userhost.Host {
	h, port := userhost.New(l, name), "to-"+name
	h.IP("link add wan0 type veth peer name "+port+" netns "+l.WAN.Namespace, "link set wan0 up", fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", number))
	l.WAN.IP("link set " + port + " master br0 up")
	h.Sh("install " + lab.Sheaf(l.T) + " /usr/bin/sheaf")
	return h
}

// takeLAN moves the cable of another gateway's LAN to this host.
func takeLAN(h *userhost.Host, from *userhost.Host, address string) {
	from.IP("link set lan0 netns " + h.Namespace)
	h.IP("addr add "+address+" dev lan0", "link set lan0 up")
	h.LAN = from.LAN
}

func TestReplaceHardware(t *testing.T) {
	hosts := operationsLab(t)
	hub, old, client := hosts["the hub"][0], hosts["the site"][0], hosts["a client"][0]
	spare := spareHost(hub.Lab, "spare", 3)
	spare.Peer = hub
	hosts["the site"] = []*userhost.Host{spare}
	const file = "/var/lib/sheaf/peers/plant-7.toml"
	invite := operationSteps(t, "Replace a site's hardware")
	join := pagesInstructions(t, joinSection)
	rejoin := append([]instruction{invitePlant}, join...)

	followSteps(t, hosts, invite)
	client.WantOutput(echoMessage+"10.2.0.10", "returned")
	old.WantOutput("sheaf join "+hub.Token, "use the token on the new hardware.*exit 2")
	hub.Sh("echo 'memory = ' >>" + file)
	spare.WantOutput("sheaf join "+hub.Token, "not in effect.*exit 2")
	before := hub.Sh(`sed -i 's/^memory = $/memory = "64 MiB" # by hand/' ` + file + " && cat " + file)
	oldKey, newKey := old.Sh("sheaf keygen /etc/sheaf/key 2>/dev/null"), spare.Sh("sheaf keygen /etc/sheaf/key 2>/dev/null")

	// The old hardware stays connected, and keeps dialling afterwards.
	takeLAN(spare, old, "10.1.0.1/16")
	followSteps(t, hosts, join)
	client.WantOutput(echoMessage+"10.2.0.10", "returned")
	old.AwaitOutput("sheaf status --json", `"state": "refused"`)
	old.WantOutput("ping -c 1 -w 1 10.2.0.10", "exit [^0]")
	unquote := strings.NewReplacer(`'`, "", `"`, "").Replace
	if after := hub.Sh("cat " + file); unquote(after) != unquote(strings.Replace(before, strings.TrimSpace(oldKey), strings.TrimSpace(newKey), 1)) || after == before {
		t.Errorf("the peer's file was:\n%s\nand is:\n%s", before, after)
	}
	old.StopGateway()

	spare.Sh(`sed -i 's/^\[tun\]/&\nmtu = 1300 # by hand/' /etc/sheaf/sheaf.toml`)
	hub.Sh("sheaf peer remove plant-7")
	out := followSteps(t, hosts, rejoin)
	for _, want := range []string{"address is now 10.99.0.3/32", "still running with the previous settings"} {
		if !strings.Contains(out, want) {
			t.Errorf("rejoining does not say %q", want)
		}
	}
	spare.WantOutput("ip address show sheaf0; grep 10.99.0.2 /etc/sheaf/sheaf.toml.previous", "mtu 1300 .*10.99.0.3/32.*exit 0")
	client.WantOutput(echoMessage+"10.2.0.10", "returned")
}

func TestRestoreHub(t *testing.T) {
	hosts := operationsLab(t)
	old, branch, client := hosts["the hub"][0], hosts["the site"][0], hosts["a client"][0]
	hub, late, spare := spareHost(old.Lab, "new", 3), spareHost(old.Lab, "late", 4), spareHost(old.Lab, "spare", 5)
	hosts["the new hub"], hosts["a new site"] = []*userhost.Host{hub}, []*userhost.Host{late}
	backup, rest := cutSteps(t, operationSteps(t, "Back up and restore a hub"), "tar ")
	restore, rest := cutSteps(t, rest, "doctor")
	// The steps after the join need systemd, so TestUnattended in the package tests takes them.
	join, _ := cutSteps(t, rest, "sheaf join")
	used := old.Token
	old.Enrol("sheaf invite --replace plant-7")
	replacement := old.Token
	old.Enrol("sheaf invite late")
	invitations := old.Sh("sheaf invite --list")

	old.Sh("mkdir -p /etc/mosquitto && echo site:secret >/etc/mosquitto/sheaf.passwd")

	// The running gateway is paused, because tar would otherwise fail now and then, as the page says.
	_ = syscall.Kill(-old.Gateway.Cmd.Process.Pid, syscall.SIGSTOP)
	followSteps(t, hosts, backup)
	_ = syscall.Kill(-old.Gateway.Cmd.Process.Pid, syscall.SIGCONT)
	old.WantOutput("stat -c %a sheaf-hub.tar.gz", "^600\n")
	old.StopGateway()
	old.IP("link set wan0 down")
	hub.Sh("echo " + old.Sh("base64 -w 0 sheaf-hub.tar.gz") + " | base64 -d >sheaf-hub.tar.gz")
	takeLAN(hub, old, "10.2.0.1/24")
	branch.Sh("sed -i s/192.0.2.2/192.0.2.3/ /etc/hosts")
	hub.Peer, branch.Peer, late.Peer, spare.Peer, hub.Token = branch, hub, hub, hub, old.Token

	followSteps(t, hosts, restore)
	hub.WantOutput("cat /etc/mosquitto/sheaf.passwd", "site:secret")
	client.WantOutput(echoMessage+"10.2.0.10", "returned")
	if now := hub.Sh("sheaf invite --list"); now != invitations {
		t.Errorf("the invitations were:\n%s\nand are:\n%s", invitations, now)
	}
	// The other hosts still resolve the token's name to the old address.
	followSteps(t, hosts, join)
	late.StartGateway("sheaf up")
	late.WantOutput(echoMessage+"10.2.0.10; ip address show sheaf0", "returned.*10.99.0.3/32")
	spare.WantOutput("sheaf join --endpoint 192.0.2.3 "+used, "has been used.*exit 2")
	spare.WantOutput("sheaf join --endpoint 192.0.2.3 "+replacement, "This site is plant-7, with the tunnel address 10.99.0.2.*exit 0")
}
