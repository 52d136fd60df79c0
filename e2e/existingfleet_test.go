//go:build linux

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
)

// A fleetSite is a router with NAT, and a subscriber in its LAN that was there before sheaf.
type fleetSite struct {
	name, address string
	router        *userhost.Host
	subscriber    *lab.Process
}

// TestExistingFleetGuide follows the page with two sites, whose subscribers run from before the first step until
// after the last. They only listen, so they change their path only if the site resets their connections.
func TestExistingFleetGuide(t *testing.T) {
	const (
		hubAddress = "192.0.2.2"
		files      = "/etc/letsencrypt/live/gw.example.net"
	)
	lab.Require(t)
	program := lab.Sheaf(t)
	lab.Parallel(t)
	l := &brokerLab{Lab: lab.New(t, 0)}
	hub := userhost.New(l.Lab, "hub")
	l.plugIn(hub.Node, hubAddress)
	ca, caFile := certtest.NewCA(t, "CA"), l.Dir+"/ca.crt"
	certtest.WriteFile(t, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	certificate, key := certtest.Write(t, l.Dir, "broker", ca.Issue(t, certtest.Leaf{Hosts: []string{"gw.example.net"}}))
	hub.Sh(fmt.Sprintf("install %s /usr/bin/sheaf && install -D %s %[4]s/fullchain.pem && install -m 600 %[3]s %[4]s/privkey.pem", program, certificate, key, files))
	broker := startListeners(hub, "listener 8883\nallow_anonymous true\ncertfile "+files+"/fullchain.pem\nkeyfile "+files+"/privkey.pem\n")
	dial := " -h gw.example.net -p 8883 --cafile " + caFile

	pilot, other := &fleetSite{name: "plant-7", address: "192.0.2.7"}, &fleetSite{name: "plant-8", address: "192.0.2.8"}
	for i, s := range []*fleetSite{pilot, other} {
		device := userhost.New(l.Lab, fmt.Sprint("device", i))
		s.router = userhost.New(l.Lab, fmt.Sprint("router", i))
		s.router.Peer, s.router.LAN = hub, device
		l.plugIn(s.router.Node, s.address)
		addLAN(s.router.Node, device.Node, "192.168.1.1", "192.168.1.10")
		s.router.Run("nft", "table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }")
		s.router.Sh("install " + program + " /usr/bin/sheaf")
		s.subscriber = device.Start("while true; do mosquitto_sub -k 600 -c -q 1 -t commands -i " + s.name + dial + "; sleep 1; done")
	}
	hub.Peer = pilot.router

	// wantAt waits until the broker sees a subscriber at an address, and checks that a command reaches it there.
	wantAt := func(s *fleetSite, want string) {
		t.Helper()
		connected := regexp.MustCompile(`New client connected from (\S+):\d+ as ` + s.name)
		lab.Eventually(t, time.Minute, func() string {
			all := connected.FindAllStringSubmatch(broker.Log.String(), -1)
			return lab.MissingUnless(len(all) > 0 && all[len(all)-1][1] == want, fmt.Sprintf("%s is not at %s:\n%s", s.name, want, broker.Log.String()))
		})
		command := fmt.Sprint("command-", time.Now().UnixNano())
		hub.Sh("mosquitto_pub -q 1 -r -t commands -m " + command + dial)
		s.subscriber.AwaitOutput(command)
	}
	page := lab.RepositoryFile(t, "docs/existing-fleet.md")
	// step runs the commands of a section, and then those to which it links.
	step := func(heading, pilotAt, otherAt string, linked ...instruction) {
		t.Helper()
		section := pageSection(page, heading)
		output := followSteps(t, map[string][]*userhost.Host{"the hub": {hub}, "the site": {pilot.router}}, append(instructions(section), linked...))
		if line := firstUnprinted(section, output); line != "" {
			t.Errorf("%s: the line %q is not in its place in:\n%s", heading, line, output)
		}
		wantAt(pilot, pilotAt)
		wantAt(other, otherAt)
	}

	const pilotsDevice, othersDevice = "10.77.0.10", "10.77.1.10"
	const leftOut = "--subnet 10.2.0.0/24"
	if !strings.Contains(page, "leave out `"+leftOut+"`") {
		t.Fatalf("the page no longer leaves %s out of the quick start", leftOut)
	}
	setUp := pagesInstructions(t, createSection, inviteSection, joinSection)
	setUp[0].text = strings.Replace(setUp[0].text, leftOut, "", 1)
	step("1. Connect a pilot site", pilot.address, other.address, setUp...)
	step("2. Adopt the broker at that site", pilotsDevice, other.address)
	step("3. Compare the bills", pilotsDevice, other.address)
	if servers := pilot.router.Status().TLSServers; len(servers) == 0 || servers[0].Stats.Opened == 0 {
		t.Error("the pilot site has terminated no TLS")
	}
	for _, in := range setUp {
		if in.on == "the site" {
			other.router.Follow(in.text)
		} else if strings.Contains(in.text, " invite ") {
			hub.Follow(strings.Replace(in.text, pilot.name, other.name, 1))
		}
	}
	step("4. Roll out", pilotsDevice, othersDevice)
	step("5. Go back", pilot.address, other.address)
}
