//go:build linux

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/tunnel"
)

// TestReplicasOnNFS runs testdata/nfs.sh in User-mode Linux, because the host's kernel may have no NFS.
func TestReplicasOnNFS(t *testing.T) {
	l := lab.New(t, 0)
	l.RequireProgram("linux.uml", "user-mode-linux")
	l.RequireProgram("rpc.nfsd", "nfs-kernel-server")
	l.RequireProgram("modprobe", "kmod")
	l.RequireProgram("mkfs.ext4", "e2fsprogs")
	script, err := filepath.Abs("testdata/nfs.sh")
	peers, disk := filepath.Join(l.Dir, "peers"), filepath.Join(l.Dir, "disk")
	l.OrFatal(err, os.Mkdir(peers, 0o755))
	for i := range 250 { // A gateway polls more than 200 files in another way.
		text := fmt.Sprintf("fingerprint = %q\nallowed = ['10.99.200.%d/32']\n", tunnel.Fingerprint{1, byte(i)}, i)
		l.OrFatal(os.WriteFile(filepath.Join(peers, fmt.Sprintf("old-%03d.toml", i)), []byte(text), 0o644))
	}
	l.Run("cp", lab.Sheaf(t), filepath.Join(l.Dir, "sheaf"))
	l.Run("mkfs.ext4", "-q", disk, "100M")

	ctx, cancel := context.WithTimeout(t.Context(), 20*lab.HangGuard)
	defer cancel()
	// The namespace for process IDs ends all the kernel's processes with the first.
	kernel := exec.CommandContext(ctx, "unshare", "--net", "--pid", "--fork", "--kill-child",
		"linux.uml", "mem=1200M", "rootfstype=hostfs", "rootflags=/", "ro", "quiet", "con=null", "con0=null,fd:1",
		"init="+script, "ubd0="+disk, "uml_dir="+l.Dir, "WORK="+l.Dir)
	kernel.Env = append(os.Environ(), "HOME="+l.Dir, "TMPDIR=/dev/shm")
	out, err := kernel.CombinedOutput()
	if !strings.Contains(string(out), "exit status 0") {
		t.Errorf("the script has failed or hangs (%v):\n%s", err, out)
	}
}
