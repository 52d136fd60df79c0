//go:build linux

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/version"
	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/userhost"
	"sheaf/internal/testbed/released"
)

// buildRelease returns the path of a release's program, which is built with the given tags.
func buildRelease(t *testing.T, commit string, tags ...string) string {
	download := func(cmd *exec.Cmd) error {
		_, err := lab.Download(cmd)
		return err
	}
	program := filepath.Join(t.TempDir(), "sheaf")
	build := exec.Command("go", "build", "-buildvcs=false", "-tags="+strings.Join(tags, ","), "-o", program, "./tools/sheaf")
	build.Dir = released.Checkout(t, commit)
	build.Env = append(os.Environ(), released.Toolchain(t, download))
	if err := download(build); err != nil {
		t.Fatal(err)
	}
	return program
}

// changeRelease checks a gateway's files with another release's program, which must not warn, and then restarts it with that program.
func changeRelease(h *userhost.Host, program, number string) {
	h.Lab.T.Helper()
	if out := h.Sh(program + " up --check"); strings.Contains(strings.ToLower(out), "warn") {
		h.Lab.T.Errorf("%s: release %s warns:\n%s", h.Name, number, out)
	}
	h.StopGateway()
	h.Sh("install " + program + " /usr/bin/sheaf")
	h.StartGateway("sheaf up")
	h.WantOutput("sheaf version", number)
}

// TestUpgradeAndRollBack follows docs/upgrading.md and docs/reference/upgrading-before-0.6.md on a metered hub and site that
// an earlier release has set up. It upgrades one gateway at a time, uses the new commands, and returns to that release.
func TestUpgradeAndRollBack(t *testing.T) {
	lab.ParallelUnlimited(t)
	for number, commit := range map[string]string{
		"0.3.0": "03b5272", "0.4.0": "b2455ea", "0.5.0": commit050, "0.6.0": commit060, "0.7.0": commit070, "0.8.0": commit080,
		"0.9.0": "3fa27bd4", "0.10.0": "440e4b96", "0.11.0": "ca211012", "0.12.0": "d03f318e", "0.13.0": "47684ea9",
		"0.14.0": "1d4371eb",
	} {
		t.Run(number, func(t *testing.T) { testUpgradeAndRollBack(t, commit, number) })
	}
}

func testUpgradeAndRollBack(t *testing.T, lastRelease, lastVersion string) {
	previous, current := buildRelease(t, lastRelease), lab.Sheaf(t)
	lab.Parallel(t)
	hosts := withSecondLANs(guideNetwork(lab.New(t, 0)), "192.168.1")
	hub, plant, client := hosts["the hub"][0], hosts["the site"][0], hosts["a client"][0]
	followSteps(t, hosts, []instruction{
		{"install " + previous + " /usr/bin/sheaf", "both gateways"},
		{"sheaf init --metered --endpoint gw.example.net --subnet 10.2.0.0/24 --yes", "the hub"},
		{"sheaf up", "the hub"},
		{"sheaf invite plant-7 --subnet 10.1.0.0/16", "the hub"},
		{"sheaf join TOKEN --yes", "the site"},
		{"sheaf up", "the site"},
	})
	wantSplitMessage := func(flags string) {
		t.Helper()
		plant.AwaitSplit("plant-7")
		before := plant.Status().Peers[0].Split.Opened
		client.WantOutput(echoMessage+"10.2.0.10"+flags, "returned")
		if plant.Status().Peers[0].Split.Opened == before {
			t.Error("the connection did not use split mode")
		}
	}
	replace := func(h *userhost.Host, program, number string) {
		t.Helper()
		changeRelease(h, program, number)
		wantSplitMessage("")
	}
	wantSplitMessage("")
	replace(hub, current, version.Number)
	replace(plant, current, version.Number)
	for _, h := range []*userhost.Host{hub, plant} {
		h.WantOutput("sheaf doctor", "exit 0")
	}

	const fromNewLAN = " -A 192.168.1.10"
	followSteps(t, hosts, []instruction{
		{"sheaf set protocols=mqtt@11883", "the hub"},
		{"sheaf set http=on", "the hub"},
		{"sheaf set reach+=10.3.0.0/24", "the hub"},
		{"sheaf peer add-subnet plant-7 192.168.1.0/24 --map 10.77.0.0/16", "the hub"},
		{"sheaf join --refresh --yes", "the site"},
	})
	wantSplitMessage(fromNewLAN)

	if lastVersion == "0.3.0" { // These are the steps of "Back to 0.3.0" that apply.
		hub.WantOutput(previous+" up --check", "exit [^0]")
		hub.Sh("sheaf set --unset protocols")
		hub.Sh(`sed -i '/^reach/s|]|, "10.3.0.0/24"]|' /var/lib/sheaf/peers/*.toml`)
		hub.Sh("sheaf set routes=10.99.0.1,10.2.0.0/24,10.3.0.0/24 --unset reach")
	}
	if lastVersion == "0.8.0" { // That release cannot read the second filter, so the way back removes it.
		hub.WantOutput("sheaf set 'split.urgent=alarm/#,#.fire'", "In effect.*exit 0")
		hub.WantOutput(previous+" up --check", "urgent.*exit [^0]")
		hub.WantOutput("sheaf set 'split.urgent=alarm/#'", "In effect.*exit 0")
	}
	replace(plant, previous, lastVersion)
	replace(hub, previous, lastVersion)
	wantSplitMessage(fromNewLAN)
	plant.WantOutput("ping -c 1 -W 20 10.3.0.10", "exit 0")
}
