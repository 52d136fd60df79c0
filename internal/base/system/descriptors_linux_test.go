package system

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHasDescriptors(t *testing.T) {
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 64, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &old) })
	if !HasDescriptors(8) {
		t.Fatal("the process has no descriptors to begin with")
	}
	var files []*os.File
	f, err := os.Open(os.DevNull)
	for ; err == nil; f, err = os.Open(os.DevNull) {
		defer f.Close()
		files = append(files, f)
	}
	if !LacksDescriptors(err) || LacksDescriptors(os.ErrNotExist) {
		t.Errorf("the last file fails with %v", err)
	}
	for free, f := range files[:10] {
		if got := HasDescriptors(8); got != (free >= 8) {
			t.Errorf("HasDescriptors(8) is %v with %d", got, free)
		}
		f.Close()
	}
}
