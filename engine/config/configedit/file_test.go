package configedit

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

func TestSaveKeepsOwnerModeAndLink(t *testing.T) {
	path := guestsConfig(t)
	link := filepath.Join(t.TempDir(), "sheaf.toml")
	must(t, os.Symlink(path, link), os.Chmod(path, 0o640))
	_ = os.Chown(path, 65534, 65534) // This succeeds only as root.
	// The ACL is u::rw, u:7:r, g::-, m::r, o::-. Not every file system supports it.
	const name, acl = "system.posix_acl_access", "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\x07\x00\x00\x00" +
		"\x04\x00\x00\x00\xff\xff\xff\xff" + "\x10\x00\x04\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	_ = unix.Setxattr(path, name, []byte(acl), 0)
	look := func() string {
		var s unix.Stat_t
		to, err := os.Readlink(link)
		must(t, err, unix.Stat(path, &s))
		list := make([]byte, len(acl))
		_, _ = unix.Getxattr(path, name, list)
		return fmt.Sprintf("%s %d:%d %o %x", to, s.Uid, s.Gid, s.Mode, list)
	}
	before := look()
	must(t, AddRoute(link, status.Route{Prefix: netip.MustParsePrefix("10.77.0.0/16"), Peer: "a"}))
	if text, _ := os.ReadFile(path); look() != before || !strings.Contains(string(text), "10.77.0.0/16") {
		t.Errorf("%s became %s:\n%s", before, look(), text)
	}
}

// guestsConfig writes a configuration with one port and one peer, and returns its path.
func guestsConfig(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "sheaf.toml")
	writeText(t, path, fmt.Sprintf(`key = "key"
listen = ":4747"
[vm] # guests
address = ["10.1.0.1/24"]
directory = "ports"

# The first.
[[vm.port]]
name = "m1" # it
at = "vhost-user:s/m1"
address = "10.1.0.11"

# The peer.
[[peer]]
name = "a"
fingerprint = %q
allowed = ["10.2.0.0/24"]
`, tunnel.Fingerprint{1}))
	return path
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestSwapKeepsAnotherEdit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sheaf.toml")
	for have, want := range map[string]string{"old": "new", "odd": "odd", "older": "older"} {
		if err := os.WriteFile(path, []byte(have), 0o600); err != nil {
			t.Fatal(err)
		}
		err := Swap(path, []byte("old"), []byte("new"))
		if got, _ := os.ReadFile(path); string(got) != want || errors.Is(err, ErrChanged) != (have == want) {
			t.Errorf("%q becomes %q: %v", have, got, err)
		}
	}
}
