//go:build unix

package secretfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"

	_ "sheaf/internal/testbed/testenv"
)

// An inode is the owner, group and mode of a file or a directory.
type inode struct {
	uid, gid uint32
	mode     fs.FileMode
}

func (i inode) info() fs.FileInfo {
	info, _ := fstest.MapFS{"name": {Mode: i.mode, Sys: &syscall.Stat_t{Uid: i.uid, Gid: i.gid}}}.Stat("name")
	return info
}

func TestCheck(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials/")
	for _, test := range []struct {
		path     string
		uid, gid uint32
		mode     fs.FileMode
		ok       bool
	}{
		{"/etc/key", 1000, 100, 0o600, true},
		{"/etc/key", 1000, 100, 0o640, false},
		{"/etc/key", 0, 0, 0o640, false},
		{"/etc/key", 0, 65532, 0o440, true},
		{"/etc/key", 0, 65532, 0o460, false},
		{"/etc/key", 0, 65532, 0o444, false},
		{"/run/credentials/key", 0, 0, 0o440, true},
		{"/run/credentials/devices/key", 0, 0, 0o440, true},
		{"/run/credentials/key", 0, 0, 0o444, false},
		{"/run/credentials/../key", 0, 0, 0o440, false},
		{"/run/credentials2/key", 0, 0, 0o440, false},
	} {
		if err := Check(test.path, inode{test.uid, test.gid, test.mode}.info()); (err == nil) != test.ok {
			t.Errorf("%+v: Check gives %v, want success: %v", test, err, test.ok)
		}
	}
}

func TestVolumes(t *testing.T) {
	t.Setenv("SUDO_UID", "1000")
	const pod, mapped = 65532, 50000
	for name, test := range map[string]struct {
		uid            int
		directory, key inode
		ok             bool
	}{
		"a mapped owner":                   {pod, inode{mapped, mapped, 0o755}, inode{mapped, mapped, 0o600}, true},
		"a mapped owner for root":          {0, inode{mapped, mapped, 0o755}, inode{mapped, mapped, 0o600}, false},
		"a mapped group":                   {pod, inode{mapped, mapped, 0o775}, inode{mapped, mapped, 0o660}, false},
		"a third owner":                    {pod, inode{mapped, mapped, 0o755}, inode{7, 7, 0o600}, false},
		"the user who ran sudo":            {0, inode{0, 0, 0o755}, inode{1000, 1000, 0o600}, true},
		"that user without root":           {pod, inode{0, 0, 0o755}, inode{1000, 1000, 0o600}, false},
		"fsGroup":                          {pod, inode{pod, pod, fs.ModeSetgid | 0o775}, inode{pod, pod, 0o660}, true},
		"fsGroup for root":                 {0, inode{0, pod, 0o775}, inode{0, pod, 0o660}, false},
		"a group that cannot write":        {pod, inode{pod, pod, 0o755}, inode{pod, pod, 0o640}, false},
		"a sticky directory":               {pod, inode{0, pod, fs.ModeSticky | 0o777}, inode{pod, pod, 0o640}, false},
		"another group has the directory":  {pod, inode{pod, 7, 0o775}, inode{pod, pod, 0o640}, false},
		"another group has the file":       {pod, inode{pod, pod, 0o775}, inode{pod, 7, 0o640}, false},
		"everyone can read":                {pod, inode{pod, pod, 0o775}, inode{pod, pod, 0o664}, false},
		"the default modes of Azure Files": {pod, inode{0, pod, 0o777}, inode{0, pod, 0o777}, false},
	} {
		r := reader{uid: test.uid, gid: pod, directory: test.directory.info()}
		key := test.key.info()
		if err := errors.Join(r.check("key", key), r.checkOwner("key", key)); (err == nil) != test.ok {
			t.Errorf("%s: checking the key gives %v, want success: %v", name, err, test.ok)
		}
	}
}

func TestDirectoryOfALinkDoesNotCount(t *testing.T) {
	directory := t.TempDir()
	key, link := filepath.Join(directory, "key"), filepath.Join(t.TempDir(), "link")
	want, err := os.Stat(directory)
	if err := errors.Join(err, os.WriteFile(key, nil, 0o600), os.Symlink(key, link)); err != nil {
		t.Fatal(err)
	}
	if !os.SameFile(newReader(link).directory, want) {
		t.Error("the key is judged by another directory than its own")
	}
}
