package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A key log on a disk is told of, one on a tmpfs is not.
func TestDoctorKeyLogOnDisk(t *testing.T) {
	memory, err := os.MkdirTemp("/dev/shm", "doctor")
	if err != nil {
		t.Skip("/dev/shm is not there")
	}
	defer os.RemoveAll(memory)
	for dir, want := range map[string]bool{memory: false, t.TempDir(): true} {
		t.Run(fmt.Sprint("on disk ", want), func(t *testing.T) {
			var where unix.Statfs_t
			if err := unix.Statfs(dir, &where); err != nil || (where.Type == unix.TMPFS_MAGIC) == want {
				t.Skipf("%s is on the wrong kind of file system: %v", dir, err)
			}
			path := filepath.Join(dir, "keys")
			if err := os.WriteFile(path, []byte("# a key log\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			p := newFakeHost(t)
			p.config += "[[tls]]\nserver = [\"10.2.0.10:8883\"]\nkeylog = \"" + path + "\"\n"
			out, _ := p.examine(t, nil)
			if strings.Contains(out, "is on a disk") != want || want != strings.Contains(out, "put it on a tmpfs") {
				t.Errorf("%s: want the warning of a disk and its fix: %v, in:\n%s", dir, want, out)
			}
		})
	}
}
