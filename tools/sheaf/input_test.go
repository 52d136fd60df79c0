package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/engine/config"
	"sheaf/internal/testbed/logtest"
	"sheaf/tools/sheaf/internal/clitest"
)

// No command may pass a control character in a name, path or argument on to the terminal.
func TestOutputIsEscaped(t *testing.T) {
	const name = "evil\x1b[2J\u009b\u202e"
	check := func(what, output string) {
		t.Helper()
		if strings.ContainsAny(output, "\x1b\u009b\u202e") || !strings.Contains(output, "evil") {
			t.Errorf("%s printed %q", what, output)
		}
	}
	for _, format := range []string{"text", "json"} {
		p := clitest.NewPair(t, "127.0.0.1:1")
		configPath := clitest.Edited(t, p.Clients, `"broker"`, `"evil\u001b[2J\u009b\u202e"`, "control =", "log_format = '"+format+"'\ncontrol =")
		started(t, p.Broker)
		log := process(t, "up", "-c", configPath).Stderr.(*logtest.Buffer)
		eventually(t, "the peer", func() bool { return log.Count("sheaf is up") > 0 && log.Count("peer connected") > 0 })
		check("up", log.String())
		control := "--control=" + p.Control
		for _, args := range [][]string{
			{"status", control, "-v"}, {"status", control, "--json"}, {"ping", control, "-c1", name},
			{"route", control, "list"}, {"route", control, "add", "10.9.0.0/16", "nobody"}, {"doctor", "-c", configPath},
			{"up", "-c", name}, {"keygen", filepath.Join(t.TempDir(), name)}, {"replay", "--guests", name, "x"}, {"--" + name},
		} {
			got := sheaf(t, nil, args...)
			check(fmt.Sprintf("%q", args), got.Stdout+got.Stderr)
		}
	}
}

func TestHugeFilesAreRefused(t *testing.T) {
	huge := clitest.TempFile(t, "huge", nil)
	configPath := clitest.GuestsConfig(t)
	dir := filepath.Dir(configPath)
	control := "--control=" + filepath.Join(dir, "c")
	started(t, configPath)
	for _, size := range []int64{config.MaxFileSize + 1, 1 << 30} {
		clitest.Must(t, os.Truncate(huge, size))
		for _, args := range [][]string{
			{"up", "--check", "-c"}, {"down", "-c"}, {"bugreport", "-c"},
			{"replay", "x", "-c"}, {"replay", "x", "--guests"}, {"replay", "x", "--keylog"},
			{"route", control, "add", "10.9.0.0/16", "a", "--save"},
			{"port", control, "add", "m2", "stream:" + filepath.Join(dir, "m2"), "--save"},
		} {
			if got := sheaf(t, nil, append(args, huge)...); !strings.Contains(got.Stdout+got.Stderr, "larger than the limit") {
				t.Errorf("%q with %d bytes: %+v", args, size, got)
			}
		}
	}
}

// The configuration is a FIFO at first, which holds the process in the earliest step of start-up.
func TestHangupDuringStartup(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	path, text := p.Broker+".fifo", clitest.ReadText(t, p.Broker)
	clitest.Must(t, unix.Mkfifo(path, 0o600))
	gateway := process(t, "up", "-c", path)
	var fifo *os.File
	eventually(t, "the gateway to open its configuration", func() bool {
		fifo, _ = os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK, 0)
		return fifo != nil
	})
	clitest.Must(t, os.Rename(p.Broker, path), gateway.Process.Signal(unix.SIGHUP))
	_, err := fifo.WriteString(text)
	clitest.Must(t, err, fifo.Close())
	eventually(t, "the reload", func() bool { return gateway.Stderr.(*logtest.Buffer).Count("msg=reloaded") == 1 })
}
