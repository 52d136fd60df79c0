//go:build linux

package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

const (
	hubCPUScenario = "hub-cpu"
	hubCPUSites    = 1000
	// hubCPURelease is the release that a hub's CPU time is compared with.
	hubCPURelease = "789a015"
)

// benchHubCPU measures what a hub spends on a message that shares its frame with no other.
func benchHubCPU(t *testing.T) {
	var now, before time.Duration
	if !t.Run("sheaf", func(t *testing.T) { now = loneMessageCPU(t, "") }) ||
		!t.Run(hubCPURelease, func(t *testing.T) { before = loneMessageCPU(t, releaseProgram(t, hubCPURelease)) }) {
		return
	}
	lab.ObserveTime(t, "CPU time per message against "+hubCPURelease, now, before)
	lab.Observe(t, lab.Sample{What: "CPU time divided by that of " + hubCPURelease, Value: now.Seconds() / before.Seconds(), Limit: 0.85})
}

// loneMessageCPU returns a hub's CPU time per acknowledged reading, once every device has sent two.
func loneMessageCPU(t *testing.T, program string) time.Duration {
	h := newFleetHub(t, program, manifestMemory, hubCPUSites, hubCPUSites)
	h.lab.EnableOffloads()
	h.startAndWait()
	h.startFleet(false)
	h.connect(hubCPUSites, false)
	_, perMessage := h.measureCPU(true, 2*h.load.Interval, h.load.Interval)
	return perMessage
}

// releaseProgram builds a commit of the git history, keeps the program in the user's cache, and
// returns its path.
func releaseProgram(t *testing.T, commit string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(cache, "sheaf-e2e", commit)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	for _, cmd := range []*exec.Cmd{
		exec.Command("git", "-C", lab.RepositoryPath("."), "archive", "-o", archive, commit),
		exec.Command("tar", "-C", source, "-xf", archive),
	} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("running %v: %v\n%s", cmd, err, out)
		}
	}
	if _, err := lab.Download(exec.Command("go", "build", "-C", source, "-buildvcs=false", "-o", program, "./tools/sheaf")); err != nil {
		t.Fatal(err)
	}
	return program
}
