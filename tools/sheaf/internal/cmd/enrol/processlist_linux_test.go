//go:build linux

package enrol

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
)

// The test runs itself with a token behind its flags, because only real arguments are in the process list.
func TestTokenLeavesTheProcessList(t *testing.T) {
	if at := slices.Index(os.Args, "--"); at >= 0 {
		line := "join --timeout 10ms " + strings.Join(os.Args[at+1:], " ")
		newTestHost(t).sheaf(line, 1, "repeat the command") // The token is still valid.
		fmt.Println("arguments:", clitest.ReadText(t, "/proc/self/cmdline"))
		return
	}

	hub := newTestHost(t)
	hub.sheaf("init --broker --endpoint "+porttest.Free(t), 0)
	token := strings.TrimSpace(hub.sheaf("invite plant", 0, "paste the token: sudo sheaf join"))
	for _, words := range [][]string{{token}, {token[:60], token[60:]}, {token, "--up"}} {
		args := append([]string{"-test.run=^" + t.Name() + "$", "--"}, words...)
		out, err := exec.CommandContext(t.Context(), os.Args[0], args...).CombinedOutput()
		isShown := strings.Contains(string(out), token[:60]) || strings.Contains(string(out), token[60:])
		if err != nil || isShown || !strings.Contains(string(out), "arguments:") {
			t.Errorf("with %d arguments: got the error %v and this output, want no part of the token:\n%s", len(words), err, out)
		}
	}
}

func TestJoinNamesTheProgramThatShowsItsToken(t *testing.T) {
	hub, site := newTestHost(t), newTestHost(t)
	hub.sheaf("init --broker --endpoint "+porttest.Free(t), 0)
	token := strings.TrimSpace(hub.sheaf("invite plant", 0))
	addProcess := func(pid, parent int, args ...string) {
		dir := site.File(fmt.Sprint("/proc/", pid))
		clitest.Must(t, os.MkdirAll(dir, 0o755))
		clitest.WriteText(t, filepath.Join(dir, "cmdline"), strings.Join(args, "\x00"))
		clitest.WriteText(t, filepath.Join(dir, "status"), fmt.Sprintf("Name:\tx\nPPid:\t%d\nUid:\t0\n", parent))
	}
	first := os.Getppid()
	for i := range maxAncestors {
		addProcess(first+i, first+i+1, "sh")
	}

	addProcess(first+maxAncestors, 0, "sudo", "sheaf", "join", token)
	if got := ancestorWith(site.Machine, first, token); got != "" {
		t.Errorf("past the limit of ancestors: got %q, want none", got)
	}
	addProcess(first+maxAncestors-1, 0, "/usr/bin/sudo", "sheaf", "join", token[:60], token[60:])
	site.sheaf("join --up --timeout 10ms "+token, 1, "can read the token in the arguments of sudo")
}
