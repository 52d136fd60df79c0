//go:build linux

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/engine/version"
	"sheaf/internal/testbed/released"
)

// buildRelease returns the path of the last release's program, which is built with the given tags.
func buildRelease(t *testing.T, tags ...string) string {
	download := func(cmd *exec.Cmd) error {
		_, err := lab.Download(cmd)
		return err
	}
	program := filepath.Join(t.TempDir(), "sheaf")
	build := exec.Command("go", "build", "-buildvcs=false", "-tags="+strings.Join(tags, ","), "-o", program, "./tools/sheaf")
	build.Dir = released.Checkout(t)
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

// TestUpgradeAndRollBack follows docs/upgrading.md on a metered hub and site that the last release has set up.
// It upgrades one gateway at a time, changes the set-up with the new program, and returns to that release.
func TestUpgradeAndRollBack(t *testing.T) {
	lab.Require(t)
	previous, current := buildRelease(t), lab.Sheaf(t)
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

	replace(plant, previous, released.Version)
	replace(hub, previous, released.Version)
	wantSplitMessage(fromNewLAN)
	plant.WantOutput("ping -c 1 -W 20 10.3.0.10", "exit 0")
}
