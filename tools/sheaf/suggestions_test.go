package main

import (
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/cli"
)

// [clitest.Run] checks the suggestions in every scenario that has -c. These scenarios make sure that there are some: in
// errors of the command, of the stored files and of the running gateway, and in ordinary output.
func TestSuggestedCommandsNameTheFile(t *testing.T) {
	f := newTestFleet(t, consent, "")
	for line, want := range map[string]string{
		"set --site nobody profile=metered": "sheaf peer list",
		"set reach-=10.9.0.0/24":            "sheaf set",
		"peer remove clients":               "sheaf reload",
		"route remove 10.9.0.0/24":          "sheaf route list",
		"route release 10.9.0.0/24":         "sheaf route refused",
	} {
		f.run(f.Broker, line, cli.ExitUnusable, want+" -c "+f.Broker)
	}
	f.run(f.Broker, "drain", cli.ExitOK)
	for _, command := range []string{"status", "doctor"} {
		if got := sheaf(t, nil, command, "-c", f.Broker).Stdout; !strings.Contains(got, "sheaf drain --undo -c "+f.Broker) {
			t.Errorf("want %s to suggest drain --undo with the same -c:\n%s", command, got)
		}
	}
}
