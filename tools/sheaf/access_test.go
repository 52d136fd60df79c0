package main

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/engine"
)

// otherUser is a user, and a group, that the tests do not run as.
const otherUser = 65533

// succeed ends the test at the first error.
func succeed(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// giveAway makes a file the other user's.
func giveAway(t *testing.T, path string) {
	t.Helper()
	if err := os.Chown(path, otherUser, otherUser); err != nil {
		t.Skipf("needs root, for a file of another user: %v", err)
	}
}

// refusedWith holds that a command line fails, and says something.
func refusedWith(t *testing.T, want string, args ...string) {
	t.Helper()
	if got := sheaf(t, nil, args...); got.code == exitOK || !strings.Contains(got.stdout+got.stderr, want) {
		t.Fatalf("sheaf %q: %+v, want a failure with %q", args, got, want)
	}
}

func TestKeygenNext(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	refusedWith(t, "the present key", "keygen", "--next", path)
	old := newKey(t, path)
	got := sheaf(t, nil, "keygen", "--next", path)
	next := strings.TrimSpace(got.stdout)
	if got.code != exitOK || next == old || newKey(t, path) != old || newKey(t, path+".next") != next {
		t.Fatalf("after %s: %+v", old, got)
	}
	for _, step := range []string{fmt.Sprintf("fingerprint = [%q, %q]", old, next), "mv " + path + ".next " + path, fmt.Sprintf("fingerprint = %q", next)} {
		if !strings.Contains(got.stderr, step) {
			t.Errorf("no %s in\n%s", step, got.stderr)
		}
	}
	if again := sheaf(t, nil, "keygen", "--next", path); again.stdout != got.stdout {
		t.Errorf("a key that peers may know of was replaced: %+v", again)
	}
}

func TestKeyOfAnotherUser(t *testing.T) {
	p := newPair(t, "127.0.0.1:1")
	key := filepath.Join(filepath.Dir(p.broker), "broker.key")
	giveAway(t, key)
	refusedWith(t, "chown 0 "+key, "doctor", "-c", p.broker)
	refusedWith(t, "chown 0 "+key, "up", "-c", p.broker)
	t.Setenv("SUDO_UID", fmt.Sprint(otherUser))
	started(t, p.broker)
	if got := sheaf(t, nil, "doctor", "-c", p.broker); !strings.Contains(got.stdout, "a reload will fail") {
		t.Errorf("under sudo: %+v", got)
	}
}

func TestConfigurationThatOthersWrite(t *testing.T) {
	path := newPair(t, "127.0.0.1:1").broker
	succeed(t, os.Chmod(path, 0o602))
	refusedWith(t, "chmod go-w "+path, "doctor", "-c", path)
	refusedWith(t, "chmod go-w "+path, "up", "-c", path)
	if _, err := engine.LoadPort(path); err == nil || !strings.Contains(err.Error(), "chmod go-w") {
		t.Errorf("as a port's file: %v", err)
	}
	succeed(t, os.Chmod(path, 0o664))
	_, err := loadConfig(path)
	succeed(t, err) // the group is the user's own
	giveAway(t, path)
	refusedWith(t, "chmod go-w "+path, "up", "--check", "-c", path)
}

func TestControlSocketIsItsOwners(t *testing.T) {
	p := newPair(t, "127.0.0.1:1")
	defer unix.Umask(unix.Umask(0))
	started(t, p.clients)
	if info, err := os.Stat(p.control); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%v, %v", info, err)
	}
	succeed(t, os.Chmod(p.control, 0o666))
	refusedWith(t, "chmod 600 "+p.control, "status", "--control", p.control)
	refusedWith(t, "chmod 600 "+p.control, "doctor", "-c", p.clients)
	succeed(t, os.Chmod(p.control, 0o600))
	giveAway(t, p.control)
	refusedWith(t, "user 0 answers", "status", "--control", p.control)

	// The other user can connect now, and gets no answer.
	dir := filepath.Dir(p.control)
	succeed(t, os.Chmod(dir, 0o711), os.Chmod(filepath.Dir(dir), 0o711))
	runtime.LockOSThread()
	unix.RawSyscall(unix.SYS_SETRESUID, 0, otherUser, 0) // of this thread only
	c, err := net.Dial("unix", p.control)
	unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0)
	runtime.UnlockOSThread()
	if err != nil {
		t.Skipf("another user does not get into the folder for temporary files: %v", err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(20 * time.Second))
	fmt.Fprint(c, "GET /status HTTP/1.0\r\n\r\n")
	if n, _ := c.Read(make([]byte, 1)); n > 0 {
		t.Error("another user is answered")
	}
}

func TestSaveKeepsOwnerModeAndLink(t *testing.T) {
	path := newPair(t, "127.0.0.1:1").broker
	link := filepath.Join(t.TempDir(), "sheaf.toml")
	succeed(t, os.Symlink(path, link), os.Chmod(path, 0o640))
	_ = os.Chown(path, otherUser, otherUser) // where the test may
	// u::rw, u:7:r, g::-, m::r, o::-, where the file system has such lists
	const name, acl = "system.posix_acl_access", "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\x07\x00\x00\x00" +
		"\x04\x00\x00\x00\xff\xff\xff\xff" + "\x10\x00\x04\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	_ = unix.Setxattr(path, name, []byte(acl), 0)
	look := func() string {
		var s unix.Stat_t
		to, err := os.Readlink(link)
		succeed(t, err, unix.Stat(path, &s))
		list := make([]byte, len(acl))
		_, _ = unix.Getxattr(path, name, list)
		return fmt.Sprintf("%s %d:%d %o %x", to, s.Uid, s.Gid, s.Mode, list)
	}
	before := look()
	succeed(t, saveRoute(link, engine.Route{Prefix: netip.MustParsePrefix("10.77.0.0/16"), Peer: "clients"}))
	if text, _ := os.ReadFile(path); look() != before || !strings.Contains(string(text), "10.77.0.0/16") {
		t.Errorf("%s became %s:\n%s", before, look(), text)
	}
}
