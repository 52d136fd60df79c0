package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// giveAway makes a file the other user's.
func giveAway(t *testing.T, path string) {
	t.Helper()
	if err := os.Chown(path, clitest.OtherUser, clitest.OtherUser); err != nil {
		t.Skipf("needs root, for a file of another user: %v", err)
	}
}

// refusedWith holds that a command line fails, and says something.
func refusedWith(t *testing.T, want string, args ...string) {
	t.Helper()
	if got := sheaf(t, nil, args...); got.Code == cli.ExitOK || !strings.Contains(got.Stdout+got.Stderr, want) {
		t.Fatalf("sheaf %q: %+v, want a failure with %q", args, got, want)
	}
}

func TestKeygenNext(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	refusedWith(t, "the current key", "keygen", "--next", path)
	fingerprint := func(path string) string { return strings.TrimSpace(sheaf(t, nil, "keygen", path).Stdout) }
	old := clitest.NewKey(t, path)
	got := sheaf(t, nil, "keygen", "--next", path)
	next := strings.TrimSpace(got.Stdout)
	if got.Code != cli.ExitOK || next == old || fingerprint(path) != old || fingerprint(path+".next") != next {
		t.Fatalf("after %s: %+v", old, got)
	}
	for _, step := range []string{fmt.Sprintf("fingerprint = [%q, %q]", old, next), "mv " + path + ".next " + path, fmt.Sprintf("fingerprint = %q", next)} {
		if !strings.Contains(got.Stderr, step) {
			t.Errorf("no %s in\n%s", step, got.Stderr)
		}
	}
	if again := sheaf(t, nil, "keygen", "--next", path); again.Stdout != got.Stdout {
		t.Errorf("a key that peers may know of was replaced: %+v", again)
	}
}

func TestKeyOfAnotherUser(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	key := filepath.Join(filepath.Dir(p.Broker), "broker.key")
	giveAway(t, key)
	refusedWith(t, "chown 0 "+key, "doctor", "-c", p.Broker)
	refusedWith(t, "chown 0 "+key, "up", "-c", p.Broker)
	t.Setenv("SUDO_UID", fmt.Sprint(clitest.OtherUser))
	started(t, p.Broker)
	if got := sheaf(t, nil, "doctor", "-c", p.Broker); !strings.Contains(got.Stdout, "a reload will fail") {
		t.Errorf("under sudo: %+v", got)
	}
}

func TestConfigurationThatOthersWrite(t *testing.T) {
	path := clitest.NewPair(t, "127.0.0.1:1").Broker
	clitest.Must(t, os.Chmod(path, 0o602))
	refusedWith(t, "chmod go-w "+path, "doctor", "-c", path)
	refusedWith(t, "chmod go-w "+path, "up", "-c", path)
	if _, err := config.LoadPort(path); err == nil || !strings.Contains(err.Error(), "chmod go-w") {
		t.Errorf("as a port's file: %v", err)
	}
	clitest.Must(t, os.Chmod(path, 0o664))
	_, err := cli.LoadConfig(path)
	clitest.Must(t, err) // the group is the user's own
	t.Run("another group", func(t *testing.T) {
		giveAway(t, path)
		refusedWith(t, "chmod go-w "+path, "up", "--check", "-c", path)
	})
}

func TestControlSocketIsItsOwners(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	defer unix.Umask(unix.Umask(0))
	started(t, p.Clients)
	if info, err := os.Stat(p.Control); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the control socket is %v, %v, want mode 0600", info, err)
	}
	clitest.Must(t, os.Chmod(p.Control, 0o666))
	refusedWith(t, "chmod 600 "+p.Control, "status", "--control", p.Control)
	refusedWith(t, "chmod 600 "+p.Control, "doctor", "-c", p.Clients)
	clitest.Must(t, os.Chmod(p.Control, 0o600))
}
