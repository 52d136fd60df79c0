package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/userhost"
)

var (
	sectionHeading = regexp.MustCompile(`(?m)^## (.*)`)
	outputBlock    = regexp.MustCompile("(?s)```output\n(.*?)```")
	// varying matches what differs between two runs of a command: numbers with their units, and whether a
	// byte count is estimated, which it is once the first connection has used split mode.
	varying = regexp.MustCompile(`-?\d[\d.,]*( [kMG]?B\b( \(estimated\))?| min \d+ s\b| min\b| s\b)?`)
)

// publishReadings gives the site some traffic to report.
const publishReadings = `for i in $(seq 1000); do echo "{\"temperature\":21.$((i*7%10)),\"seq\":$i}"; done | mosquitto_pub -h 10.2.0.10 -q 1 -t site/plant-7/sensor-1 -l`

// guideHosts returns the hosts of guideNetwork, with the second LAN that the guide adds on each side.
func guideHosts(l *lab.Lab) map[string][]*userhost.Host {
	hosts := guideNetwork(l)
	for name, network := range map[string]string{"the site": "192.168.1", "the hub": "10.3.0"} {
		gateway := hosts[name][0]
		gateway.IP("addr add " + network + ".1/24 dev lan0")
		gateway.LAN.IP("addr add " + network + ".10/24 dev eth0")
	}
	return hosts
}

// TestGuideOutput follows the sections of the guide that show output, and checks that their commands print it.
func TestGuideOutput(t *testing.T) {
	lab.Parallel(t)
	hosts := guideHosts(lab.New(t, 0))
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
	follow(subnetPage)
	followSteps(t, hosts, []instruction{{publishReadings, "a client"}})
	follow("docs/lower-the-bill.md")
	follow("docs/store-and-forward.md")
	follow(operationsPage)
	follow("docs/hubs.md")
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
