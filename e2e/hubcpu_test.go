package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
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
	observeTime(t, "CPU time per message against "+hubCPURelease, now, before)
	observe(t, sample{what: "CPU time divided by that of " + hubCPURelease, value: now.Seconds() / before.Seconds(), limit: 0.5})
}

// loneMessageCPU returns a hub's CPU time per acknowledged reading, once every device has sent two.
func loneMessageCPU(t *testing.T, program string) time.Duration {
	h := newFleetHub(t, program, manifestMemory, hubCPUSites, hubCPUSites)
	h.lab.enableOffloads()
	h.startAndWait()
	h.startFleet(false)
	if r := h.order(fleetOrder{Sites: hubCPUSites, Wait: hangGuard}); r.Up != hubCPUSites {
		t.Fatalf("only %d of %d sites are up", r.Up, hubCPUSites)
	}
	h.order(fleetOrder{Talking: true})
	time.Sleep(2 * readingInterval)
	first, cpu := h.order(fleetOrder{Talking: true}), h.processor()
	time.Sleep(readingInterval)
	messages := h.order(fleetOrder{Talking: true}).Acknowledged - first.Acknowledged
	cpu = h.processor() - cpu
	if sent := int64(hubCPUSites * devicesPerSite); messages < sent*9/10 {
		t.Fatalf("the broker acknowledged %d of about %d readings", messages, sent)
	}
	t.Logf("%d readings in %v of CPU time", messages, cpu)
	return cpu / time.Duration(messages)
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
		exec.Command("git", "-C", "..", "archive", "-o", archive, commit),
		exec.Command("tar", "-C", source, "-xf", archive),
		exec.Command("go", "build", "-C", source, "-buildvcs=false", "-o", program, "./tools/sheaf"),
	} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", cmd, err, out)
		}
	}
	return program
}
