//go:build unix

package secretfile

import (
	"io/fs"
	"syscall"
	"testing"
	"testing/fstest"
)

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
		info, _ := fstest.MapFS{"key": {Mode: test.mode, Sys: &syscall.Stat_t{Uid: test.uid, Gid: test.gid}}}.Stat("key")
		if err := Check(test.path, info); (err == nil) != test.ok {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
