package configedit

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestSaveKeepsOwnerModeAndLink(t *testing.T) {
	path := clitest.NewPair(t, "127.0.0.1:1").Broker
	link := filepath.Join(t.TempDir(), "sheaf.toml")
	clitest.Must(t, os.Symlink(path, link), os.Chmod(path, 0o640))
	_ = os.Chown(path, clitest.OtherUser, clitest.OtherUser) // where the test may
	// u::rw, u:7:r, g::-, m::r, o::-, where the file system has such lists
	const name, acl = "system.posix_acl_access", "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\x07\x00\x00\x00" +
		"\x04\x00\x00\x00\xff\xff\xff\xff" + "\x10\x00\x04\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	_ = unix.Setxattr(path, name, []byte(acl), 0)
	look := func() string {
		var s unix.Stat_t
		to, err := os.Readlink(link)
		clitest.Must(t, err, unix.Stat(path, &s))
		list := make([]byte, len(acl))
		_, _ = unix.Getxattr(path, name, list)
		return fmt.Sprintf("%s %d:%d %o %x", to, s.Uid, s.Gid, s.Mode, list)
	}
	before := look()
	clitest.Must(t, AddRoute(link, engine.Route{Prefix: netip.MustParsePrefix("10.77.0.0/16"), Peer: "clients"}))
	if text, _ := os.ReadFile(path); look() != before || !strings.Contains(string(text), "10.77.0.0/16") {
		t.Errorf("%s became %s:\n%s", before, look(), text)
	}
}
