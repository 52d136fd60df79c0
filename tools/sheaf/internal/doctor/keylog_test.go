package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
)

// TestDoctorKeyLog holds what is made of key logs, of what the running gateway
// tells of them, and of servers whose secrets the other gateway has.
func TestDoctorKeyLog(t *testing.T) {
	write := func(mode os.FileMode) func(string) error {
		return func(path string) error {
			return errors.Join(os.WriteFile(path, []byte("# a key log\n"), 0o600), os.Chmod(path, mode))
		}
	}
	nothing := func(string) error { return nil }
	// now is the patient's clock.
	now := time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
	secrets := func(s status.Secrets, k status.KeyLog) func(path string) *status.Secrets {
		return func(path string) *status.Secrets {
			k.Path = path
			s.KeyLogs = []status.KeyLog{k}
			return &s
		}
	}
	grew := status.KeyLog{Grew: now.Add(-75 * time.Second)}
	const keylog = "server = [\"10.2.0.10:8883\"]\nkeylog = \"PATH\"\n"
	for _, test := range []struct {
		name    string
		table   string
		make    func(path string) error
		running func(path string) *status.Secrets // nil: no gateway runs
		lines   []string                          // each in what it says, in order
		fix     string
	}{
		{"not there", keylog, nothing, nil, []string{"warn key log PATH does not exist"}, "to write its key log there"},
		{"for others", keylog, write(0o644), nil, []string{"FAIL key log key log is refused: other users can read or write PATH (mode 0644); use mode 620 with the broker's group, or run: chmod 600 PATH"}, ""},
		{"a folder", keylog, func(path string) error { return os.Mkdir(path, 0o700) }, nil, []string{"FAIL key log key log is refused: PATH is not a regular file"}, ""},
		{"no folder", "server = [\"10.2.0.10:8883\"]\nkeylog = \"PATH/none/keys\"\n", write(0o600), nil, []string{"FAIL key log"}, "directory and file system"},
		{"well", keylog, write(0o600), nil, []string{"ok key log PATH was last written"}, ""},
		{"empty", keylog, func(path string) error { return os.WriteFile(path, nil, 0o600) }, nil, []string{"warn key log PATH is empty"}, "has accepted connections"},
		{"running", keylog, write(0o600), secrets(status.Secrets{Connections: 7, Asked: 5}, grew),
			[]string{"ok key log PATH was last written 1 min 15 s ago", "ok key log session keys for 7 connections, 5 seen"}, ""},
		{"running, and nothing came", keylog, write(0o600), secrets(status.Secrets{}, status.KeyLog{}), []string{"warn key log PATH is empty"}, "has accepted connections"},
		{"running, nothing matches", keylog, write(0o600), secrets(status.Secrets{Connections: 7}, grew),
			[]string{"ok key log PATH was last written", "warn key log session keys for 7 connections, none seen"}, "that clients connect to"},
		{"running, bad lines", keylog, write(0o600), secrets(status.Secrets{Connections: 1, Asked: 1, Bad: 3}, grew),
			[]string{"ok key log PATH was last written", "warn key log 3 lines could not be parsed", "ok key log session keys for 1 connection, 1 seen"}, "only key log lines"},
		{"running, a fault", keylog, write(0o600), secrets(status.Secrets{}, status.KeyLog{Fault: "not emptied"}), []string{"FAIL key log the running gateway cannot use the file: not emptied"}, "check the gateway's log"},
		{"running with another configuration", keylog, write(0o600), func(string) *status.Secrets { return nil }, []string{"warn key log the running gateway does not read PATH"}, "restart the gateway"},
		{"the peer tells", "server = [\"10.2.0.10:8883\", \"[fd00:2::10]:8883\"]\n", nothing, nil,
			[]string{"ok TLS 10.2.0.10:8883: datacentre supplies the session keys", "ok TLS [fd00:2::10]:8883: datacentre supplies"}, ""},
		{"nobody tells", "server = [\"10.7.0.10:8883\"]\n", nothing, nil, []string{"warn TLS 10.7.0.10:8883 is not in any peer's subnets"}, "set keylog"},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := newFakeHost(t)
			path := filepath.Join(t.TempDir(), "keys")
			if err := test.make(path); err != nil {
				t.Fatal(err)
			}
			p.config += "[[tls]]\n" + strings.ReplaceAll(test.table, "PATH", path)
			var running *engine.Status
			if test.running != nil {
				running = &engine.Status{Secrets: test.running(path)}
			}
			out, _ := p.examine(t, running)
			var said []string
			fixes := 0
			for line := range strings.Lines(out) {
				line = strings.Join(strings.Fields(line), " ")
				fix, isFix := strings.CutPrefix(line, "fix: ")
				_, about, _ := strings.Cut(line, " ")
				switch {
				case isFix && test.fix != "" && strings.Contains(fix, test.fix):
					fixes++
				case !isFix && (strings.HasPrefix(about, "key log ") || strings.HasPrefix(about, "TLS ")):
					said = append(said, line)
				}
			}
			// Tests run on disks and in memory: where the file is makes a line of its own.
			if len(said) > 0 && strings.Contains(said[0], "is on a disk") {
				said = said[1:]
			}
			if len(said) != len(test.lines) || test.fix != "" && fixes == 0 {
				t.Fatalf("%d times %q in\n%s", fixes, test.fix, out)
			}
			for i, want := range test.lines {
				want = strings.ReplaceAll(want, "PATH", path)
				if !strings.HasPrefix(said[i], want) {
					t.Errorf("%q, expected %q", said[i], want)
				}
			}
		})
	}
}

// Root without CAP_DAC_OVERRIDE reads only what is its own.
func TestDoctorKeyLogOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file away")
	}
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte("# a key log\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for owner, want := range map[int]bool{0: false, 65534: true} {
		if err := os.Chown(path, owner, -1); err != nil {
			t.Fatal(err)
		}
		p := newFakeHost(t)
		p.config += "[[tls]]\nserver = [\"10.2.0.10:8883\"]\nkeylog = \"" + path + "\"\n"
		if out, _ := p.examine(t, nil); strings.Contains(out, "belongs to another user") != want || want != strings.Contains(out, "chown root "+path) {
			t.Errorf("of user %d:\n%s", owner, out)
		}
	}
}
