//go:build unix

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/system/systemtest"
	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
)

// unixOnly matches advice and claims that are wrong on Windows.
var unixOnly = regexp.MustCompile(
	`(?m)sudo sheaf|chmod|mkdir -p|\bmv |[;:,] run as root|sheaf [^"\n]* '[^ ]| \\$|(?i:only (?:by )?(?:its owner|you|root)\b)`)

// onWindows runs a command that must succeed, and print nothing that is only for Unix.
func onWindows(t *testing.T, args ...string) string {
	t.Helper()
	got := sheaf(t, nil, args...)
	output := got.Stdout + got.Stderr
	if wrong := unixOnly.FindAllString(output, -1); got.Code != 0 || wrong != nil {
		t.Errorf("sheaf %q has exit code %d and prints %q, want neither:\n%s", args, got.Code, wrong, output)
	}
	return output
}

func initOnWindows(t *testing.T, flags ...string) string {
	t.Helper()
	address := porttest.Free(t)
	args := []string{"init", "--userspace", "--broker", echo(t), "--no-check", "--endpoint", address, "--listen", address}
	return onWindows(t, append(args, flags...)...)
}

func TestHubOnWindows(t *testing.T) {
	systemtest.FakeWindows(t)
	dir := filepath.Join(t.TempDir(), "my hub")
	file := filepath.Join(dir, "sheaf.toml")
	clitest.WantWords(t, initOnWindows(t, "-c", file), `sheaf up -c "`+file+`"`)
	clitest.Must(t, os.Chmod(dir, 0o777)) // Every directory has this mode on Windows.

	started(t, file)
	if !controlpath.IsListening(file + ".sock") {
		t.Error("the gateway has no socket beside its file")
	}
	onWindows(t, "status", "-c", file)
	clitest.WantWords(t, onWindows(t, "set", "http="+porttest.Free(t), "-c", file), `run: type "`+dir)

	report := sheaf(t, nil, "doctor", "-v", "-c", file).Stdout
	if !strings.Contains(report, "fingerprint") || unixOnly.MatchString(report) {
		t.Errorf("doctor has not checked the key, or gives advice for Unix:\n%s", report)
	}
}

func TestDefaultGatewayOnWindows(t *testing.T) {
	dir := filepath.Join(systemtest.FakeWindows(t), "sheaf")
	file := filepath.Join(dir, "sheaf.toml")
	clitest.Must(t, os.Mkdir(dir, 0o700))
	clitest.WriteText(t, file, "") // This file keeps a configuration of the test's host from becoming the default.
	clitest.WantWords(t, strings.Join(strings.Fields(onWindows(t, "--help")), " "), "configuration is "+file)
	clitest.Must(t, os.Remove(file))

	initOnWindows(t, "--config", file)
	if text := clitest.ReadText(t, file); regexp.MustCompile(`(?m)^\w+ = "/(?:var|run)/`).MatchString(text) {
		t.Errorf("the configuration names a directory of Unix:\n%s", text)
	}

	started(t, file)
	onWindows(t, "status")
	onWindows(t, "invite", "plant-7")
}

func TestKeygenOnWindows(t *testing.T) {
	systemtest.FakeWindows(t)
	t.Chdir(t.TempDir())
	onWindows(t, "keygen", "my key")
	clitest.WantWords(t, onWindows(t, "keygen", "--next", "my key"), `move /y "my key.next" "my key"`)
	expectOutput(t, 2, `first: mkdir "new keys"`, "keygen", "new keys/key")
}

func TestHelpOnWindows(t *testing.T) {
	systemtest.FakeWindows(t)
	for _, cmd := range everyCommand() {
		if path := strings.Fields(cmd.CommandPath())[1:]; len(path) == 0 || path[0] != "completion" {
			onWindows(t, append([]string{"help"}, path...)...)
		}
	}
	clitest.WantWords(t, onWindows(t, "help", "set"), `sheaf set --site plant-7 split.window=10s "split.urgent=alarm/#"`)
}

func TestPatternsOnWindows(t *testing.T) {
	systemtest.FakeWindows(t)
	t.Chdir(t.TempDir())
	const log = `{"time": 1700000000, "topic": "a", "payload": "1"}` + "\n" + `{"time": 1700000001, "topic": "a", "payload": "2"}` + "\n"
	clitest.WriteText(t, "monday.log", log)
	clitest.WriteText(t, "tuesday.log", log)

	clitest.WantWords(t, onWindows(t, "replay", "--check", "*.log"), "monday.log", "tuesday.log")
	expectOutput(t, 2, "would overwrite the input monday.log", "replay", "--out", "monday.log", "m*.log")
	onWindows(t, "inspect", "m*.log")
	expectOutput(t, 2, "and got 2", "inspect", "*.log")
}
