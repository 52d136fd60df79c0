package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// keptOptions are the starts of the lines that decide where a bridge connects, what it forwards and which queue it uses.
var keptOptions = []string{"connection ", "address ", "remote_", "local_clientid ", "topic ", "bridge_max_packet_size "}

// checkBridge requires next to take over the mosquitto file that old has written, with all its values.
// Each command sees a directory of the test as /etc.
func checkBridge(t *testing.T, old, next *build) []string {
	if !old.wire10 {
		return nil
	}
	const file = "etc/mosquitto/conf.d/sheaf-bridge.conf"
	p := newPair(t, old, next, "quic")
	writeFile(t, p.dir, "etc/mosquitto/mosquitto.conf", "include_dir /etc/mosquitto/conf.d\n")
	must(t, os.Mkdir(p.path("etc/mosquitto/conf.d"), 0o700))
	withOwnEtc := func(command ...string) (string, error) {
		launcher := []string{"--map-root-user", "--mount", "sh", "-c", `mount --bind etc /etc && exec "$@"`, "sh"}
		return run(t.Context(), p.dir, "unshare", append(launcher, command...)...)
	}
	if _, err := withOwnEtc("true"); err != nil {
		t.Skipf("needs user namespaces: %v", err)
	}
	written, err := withOwnEtc(old.program, "bridge", "-c", "site.toml", "--client-id", "depot", "--user", "site",
		"--password-file", writeFile(t, p.dir, "password", "secret\n"), "--out", "site/#", "--in", "cmd/all/#", "--max-size", "64KiB")
	must(t, err)
	if !strings.Contains(written, `"sheaf bridge" (version 1,`) {
		t.Fatalf("the file does not have format 1:\n%s", written)
	}
	writeFile(t, p.dir, file, written)

	var breaks report
	repeated, err := withOwnEtc(next.program, "bridge", "-c", "site.toml")
	breaks.add("repeating the command", err)
	for _, start := range keptOptions {
		lines := slices.DeleteFunc(strings.Split(written, "\n"), func(line string) bool { return !strings.HasPrefix(line, start) })
		if len(lines) == 0 {
			t.Fatalf("no line starts with %q:\n%s", start, written)
		}
		for _, line := range lines {
			if !strings.Contains(repeated, "\n"+line+"\n") {
				breaks.add(line, fmt.Errorf("it is missing from:\n%s", repeated))
			}
		}
	}
	return breaks
}
