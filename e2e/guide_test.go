//go:build linux

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

var (
	sectionHeading = regexp.MustCompile(`(?m)^## (.*)`)
	outputBlock    = regexp.MustCompile("(?s)```output\n(.*?)```")
	// varying matches what differs between two runs of a command: numbers with their units, and whether a
	// byte count is estimated, which it is once the first connection has used split mode.
	varying = regexp.MustCompile(`-?\d[\d.,]*( [kMG]?B\b( \(estimated\))?| min \d+ s\b| min\b| s\b)?`)
)

// publishReadings gives the site some traffic to report. It names its source address, because the one
// device has an address in both of the site's LANs, and the guide removes the second.
const publishReadings = `for i in $(seq 1000); do echo "{\"temperature\":21.$((i*7%10)),\"seq\":$i}"; done | mosquitto_pub -A 192.168.1.10 -h 10.2.0.10 -q 1 -t site/plant-7/sensor-1 -l`

// quickStartHosts returns the hosts of "Getting started", with the LANs that its later sections add.
func quickStartHosts(l *lab.Lab) map[string][]*userhost.Host {
	return withSecondLANs(twoLANs(l, "192.168.1", 24), "192.168.2")
}

// withSecondLANs gives each side of twoLANs a further /24. The site's begins with the three bytes in atSite.
func withSecondLANs(hosts map[string][]*userhost.Host, atSite string) map[string][]*userhost.Host {
	for name, network := range map[string]string{"the site": atSite, "the hub": "10.3.0"} {
		gateway := hosts[name][0]
		gateway.IP("addr add " + network + ".1/24 dev lan0")
		gateway.LAN.IP("addr add " + network + ".10/24 dev eth0")
	}
	return hosts
}

// TestGuideOutput follows the sections of the guide that show output, and checks that their commands print it.
func TestGuideOutput(t *testing.T) {
	lab.Parallel(t)
	hosts := quickStartHosts(lab.New(t, 0))
	hosts[""] = hosts["the hub"]
	follow := func(path string) {
		page := lab.RepositoryFile(t, path)
		for _, heading := range sectionHeading.FindAllStringSubmatch(page, -1) {
			section := pageSection(page, heading[1])
			if !outputBlock.MatchString(section) {
				continue
			}
			output := followSteps(t, hosts, instructions(section))
			if line := firstUnprinted(section, output); line != "" {
				t.Errorf("%s, %s: the line %q is not in its place in:\n%s", path, heading[1], line, output)
			}
		}
	}
	followSteps(t, hosts, []instruction{{"install " + lab.Sheaf(t) + " /usr/bin/sheaf", "both gateways"}})
	follow(startPage)
	followSteps(t, hosts, []instruction{{publishReadings, "a device"}})
	follow("docs/lower-the-bill.md")
	follow("docs/store-and-forward.md")
	follow(operationsPage)
	follow("docs/hubs.md")
}

// hostState prints everything that the quick start may change on a host. The host's overlays lie in /run, so that
// directory has each file that was written. A character device there marks a deleted file.
// The programs in the source's bin directory stay.
const hostState = `nft -s list ruleset; ip -4 route show table all; ip -4 rule; ip -6 rule; ip -6 route show table all type unreachable
	ip -brief -4 address; sysctl net.ipv4.ip_forward net.ipv4.ip_nonlocal_bind net.ipv6.conf.all.forwarding
	getent passwd sheaf; getent group sheaf; which sheaf sheaf-demo
	find /run -iname '*sheaf*' ! -type c ! -path '*/upper/bin/*' | sort`

// TestGuideRemove checks that the section "Remove" leaves each host as it was before the quick start.
// The site is a router that has forwarded before, and must still do so.
func TestGuideRemove(t *testing.T) {
	hosts := quickStartHosts(pagesLab(t))
	hosts["the site"][0].Sysctl("net.ipv4.ip_forward=1")
	states := func() map[string]string {
		all := map[string]string{}
		for _, name := range []string{"the hub", "the site", "a device", "the broker"} {
			all[name] = hosts[name][0].Sh(hostState)
		}
		return all
	}
	before := states()
	setUp := pagesInstructions(t, installSection, createSection, inviteSection, joinSection, verifySection)
	runSteps(t, hosts, setUp)

	// Follow would start a gateway again after "sheaf down".
	for _, in := range pagesInstructions(t, removeSection) {
		for _, h := range hosts[in.on] {
			pasteUndo(h, h.Sh(in.text))
		}
	}
	if diff := cmp.Diff(before, states()); diff != "" {
		t.Errorf("the hosts have changed (-before +after):\n%s", diff)
	}
}

// firstUnprinted returns the first line of a text's output blocks that output lacks, or "" if it has
// them all in their order. Numbers and spacing may differ, and a line of three dots is skipped.
func firstUnprinted(text, output string) string {
	shape := func(line string) string {
		return strings.Join(strings.Fields(varying.ReplaceAllString(line, "#")), " ")
	}
	printed := strings.Split(output, "\n")
	for _, block := range outputBlock.FindAllStringSubmatch(text, -1) {
		for line := range strings.SplitSeq(block[1], "\n") {
			if line == "" || line == "..." {
				continue
			}
			i := slices.IndexFunc(printed, func(p string) bool { return shape(p) == shape(line) })
			if i < 0 {
				return line
			}
			printed = printed[i+1:]
		}
	}
	return ""
}

func TestFirstUnprinted(t *testing.T) {
	const output = "peer  up 3 s\nother\n\nsaved  -9.5 kB\n"
	for shown, want := range map[string]string{
		"peer up 10 s\n...\nsaved 12 B\n": "",
		"peer down 3 s\n":                 "peer down 3 s",
		"other\npeer up 3 s\n":            "peer up 3 s",
		"saved\n":                         "saved",
	} {
		if got := firstUnprinted("```output\n"+shown+"```\n", output); got != want {
			t.Errorf("for %q, the missing line is %q, want %q", shown, got, want)
		}
	}
}
