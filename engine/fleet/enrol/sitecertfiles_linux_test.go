package enrol

import (
	"os"
	"os/user"
	"path/filepath"
	"syscall"
	"testing"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/secretfile"
)

func TestServiceCanReadTheKey(t *testing.T) {
	group, err := user.LookupGroupId("1")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("this needs root and a second group")
	}
	path := filepath.Join(t.TempDir(), siteKeyFile)
	must(t, durable.Create(path, nil, shareWith(group.Name)))
	info, err := os.Stat(path)
	must(t, err)
	must(t, secretfile.Check(path, info))
	if gid := info.Sys().(*syscall.Stat_t).Gid; gid != 1 || info.Mode() != 0o640 {
		t.Errorf("group %d, mode %v", gid, info.Mode())
	}
}
