//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// guideNetwork builds twoLANs with the devices in 10.1.0.0/16.
func guideNetwork(l *lab.Lab) map[string][]*userhost.Host { return twoLANs(l, "10.1.0", 16) }

// twoLANs builds two gateways with a LAN each, and returns the hosts by their names in the manual. The arguments
// are the first three bytes and the prefix length of the devices' LAN. The LANs have no routes to each other,
// forwarding is off, and the firewalls are closed.
func twoLANs(l *lab.Lab, network string, bits int) map[string][]*userhost.Host {
	near, far := userhost.NewGateways(l)
	client, broker := userhost.New(l, "client"), userhost.New(l, "broker")
	for _, s := range []struct {
		gw, lan *userhost.Host
		network string
		bits    int
	}{{near, client, network, bits}, {far, broker, "10.2.0", 24}} {
		s.gw.LAN = s.lan
		s.gw.IP("link add lan0 type veth peer name eth0 netns "+s.lan.Namespace, "link set lan0 up",
			fmt.Sprintf("addr add %s.1/%d dev lan0", s.network, s.bits))
		s.lan.IP("link set eth0 up", fmt.Sprintf("addr add %s.10/%d dev eth0", s.network, s.bits))
		s.gw.Run("nft", `table inet filter {
			chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname != wan0 accept; }
			chain forward { type filter hook forward priority 0; policy drop; ct status dnat accept; }
		}`)
	}
	// The checker uses this address to reach the broker without the tunnel.
	far.Run("nft", `table ip past {
		chain before { type nat hook prerouting priority -100; ip daddr 192.0.2.2 tcp dport 1883 dnat to 10.2.0.10; }
		chain after { type nat hook postrouting priority 100; ct status dnat masquerade; }
	}`)
	(&lab.Site{LAN: broker.Node, Host4: netip.MustParseAddr("10.2.0.10"), Host6: netip.IPv6Loopback()}).StartMosquitto()
	return map[string][]*userhost.Host{
		"": {near}, "both gateways": {far, near},
		"a client": {client}, "a device": {client}, "the broker": {broker}, "the site": {near}, "the hub": {far},
	}
}

// buildPrograms compiles what "make build" does, with the Makefile's own flags, and writes no file.
const buildPrograms = "make --eval='warm: ; go build ./tools/sheaf ./tools/demo' warm"

// fillBuildCache runs a build before the test becomes parallel, so that compiling does not hold up
// other tests. Unlike the lab's hosts, the build can download modules.
func fillBuildCache(t *testing.T, build string) {
	lab.Require(t)
	warm := exec.Command("sh", "-c", build)
	warm.Dir = lab.RepositoryPath(".")
	if _, err := lab.Download(warm); err != nil {
		t.Fatal(err)
	}
}

// pagesLab returns an empty lab for documented commands.
func pagesLab(t *testing.T) *lab.Lab {
	fillBuildCache(t, buildPrograms+" && go build -o "+os.DevNull+" ./tools/checker")
	lab.Parallel(t)
	l := lab.New(t, 0)
	for _, name := range []string{"sudo", "curl", "tshark"} {
		l.RequireProgram(name, name)
	}
	return l
}

// testMessage is what the documented test prints when its message has come back from the broker.
const testMessage = "through the tunnel\n"

// followPages runs the commands of pages with runSteps.
func followPages(t *testing.T, hosts map[string][]*userhost.Host, paths ...string) {
	runSteps(t, hosts, pagesInstructions(t, paths...))
}

// runSteps runs commands in order, as root, and returns all their output. It skips repeated commands.
// Every command must succeed, and one of them must print the test message.
func runSteps(t *testing.T, hosts map[string][]*userhost.Host, steps []instruction) (output string) {
	done, carried := map[instruction]bool{}, false
	for _, in := range steps {
		if hosts[in.on] == nil {
			t.Fatalf("unknown host %q for %q", in.on, in.text)
		}
		if done[in] {
			continue
		}
		done[in] = true
		for _, h := range hosts[in.on] {
			out := h.Follow(in.text)
			carried = carried || out == testMessage
			output += out
			t.Logf("%s$ %.100s\n%.1000s", h.Name, in.text, out)
		}
	}
	if !carried {
		t.Error("no message came back to the client")
	}
	return output
}

// TestPages follows the guides on hosts that have only the repository. A command that names no
// host runs on the site.
func TestPages(t *testing.T) {
	followPages(t, twoLANs(pagesLab(t), "192.168.1", 24), guides...)
}

// TestPagesEnrolment follows the guides that set up the hosts with a token.
func TestPagesEnrolment(t *testing.T) {
	followPages(t, quickStartHosts(pagesLab(t)), startPage, operationsPage, "docs/hubs.md#Drain a hub")
}

// TestPagesNewBroker follows the section in which the client and the broker run on the gateways' hosts.
func TestPagesNewBroker(t *testing.T) {
	plant, hub := installedGateways(t)
	hub.RestartMosquitto()
	runSteps(t, map[string][]*userhost.Host{"the site": {plant}, "the hub": {hub}}, newBrokerSteps(t))
}

// warningLine matches a warning of a command, of doctor or in a gateway's log, but not a statement that there is none.
var warningLine = regexp.MustCompile(`(?m)^.*(?:[Ww]arning:|^warn |\bWARN\b|\bERROR\b|with a warning).*$`)

func TestWarningLine(t *testing.T) {
	for line, want := range map[string]bool{
		"sheaf: warning: the previous copy stays":            true,
		"Warning: the hub cannot connect":                    true,
		"warn  forwarding     net.ipv4.ip_forward is 0":      true,
		"level=WARN msg=dropped":                             true,
		"1 peer: 1 up; 1 with a warning":                     true,
		"ok    status   the gateway's status has no warning": false,
		"no failures, 0 warnings":                            false,
	} {
		if got := warningLine.MatchString("first\n" + line + "\nlast\n"); got != want {
			t.Errorf("%q is a warning: %v, want %v", line, got, want)
		}
	}
}

// withoutSystemd follows the sentence below the README's commands, which starts each gateway after invite or join.
func withoutSystemd(t *testing.T, steps []instruction) (ordered []instruction) {
	up := instruction{text: "sudo sheaf up"}
	if !slices.Contains(steps, up) {
		t.Fatalf("the README's steps are %q, want %q among them for hosts without systemd", steps, up.text)
	}
	for _, step := range steps {
		if step != up {
			ordered = append(ordered, step)
		}
		if strings.HasPrefix(step.text, "sudo sheaf invite ") || strings.HasPrefix(step.text, "sudo sheaf join ") {
			ordered = append(ordered, instruction{up.text, step.on})
		}
	}
	return ordered
}

// TestPagesReadme follows the README, whose commands must print no warning. A TLS client's message must then
// reach the broker, and its TLS must end at the site.
func TestPagesReadme(t *testing.T) {
	fillBuildCache(t, buildPrograms)
	near, far := userhost.NewGateways(pagesLab(t))
	secure := startFleet(near, far)
	hosts := readmeHosts(near, far)
	// The site needs the program too, which the README says in words.
	install := pagesInstructions(t, "README.md#Install")
	output := followSteps(t, map[string][]*userhost.Host{"": {near}}, install)
	output += runSteps(t, hosts, withoutSystemd(t, pagesInstructions(t, "README.md")))
	device := connectFleetDevice(near, "device", secure, time.Minute)
	device.SubscribeTo("hello")
	device.Send("hello", 1, "through the tunnel")
	device.Want("through the tunnel")
	if adopted := far.Status().Adopted; len(adopted) != 1 || adopted[0].TLSAtSites != 1 {
		t.Errorf("the site has not ended the client's TLS: %+v", adopted)
	}
	output += near.Gateway.Log.String() + far.Gateway.Log.String()
	for _, line := range warningLine.FindAllString(output, -1) {
		t.Errorf("a command of the README has printed a warning: %s", line)
	}
}
