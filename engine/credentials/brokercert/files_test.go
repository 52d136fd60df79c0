package brokercert

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
)

func TestReadPrefersTheOriginals(t *testing.T) {
	dir, ca := t.TempDir(), certtest.NewCA(t, "CA")
	copies := CopiesFor(filepath.Join(dir, "sheaf.toml"))
	f := Files{Copy: copies.Path("[2001:db8::1]:8883")}
	issue := func(serial int64) {
		f.Certificate, f.PrivateKey = certtest.Write(t, dir, "broker", ca.Issue(t, certtest.Leaf{Serial: serial}))
	}
	read := func(known *Pair, serial int64, isCopy bool) *Pair {
		t.Helper()
		p, err := f.Read(known)
		if err != nil || p.Leaf.SerialNumber.Int64() != serial || p.IsCopy != isCopy {
			t.Fatalf("got %+v, %v", p, err)
		}
		return p
	}
	issue(1)
	first := read(nil, 1, false)
	if read(first, 1, false) != first {
		t.Error("unchanged files were parsed again")
	}
	for _, want := range []bool{true, false} {
		if changed, err := f.WriteCopy(first); changed != want || err != nil {
			t.Fatalf("WriteCopy = %v, %v, want %v, nil", changed, err, want)
		}
	}
	if info, err := os.Stat(f.Copy); err != nil || info.Mode().Perm()&0o037 != 0 {
		t.Errorf("the copy is open to others: %v, %v", info, err)
	}
	issue(2)
	second := read(first, 2, false)

	// Neither half a renewal nor a missing file brings the older copy back, except at start-up.
	certtest.WriteFile(t, f.PrivateKey, []byte("-----BEGIN ENCRYPTED PRIVATE KEY-----"))
	if _, err := f.Read(second); err == nil || !strings.Contains(err.Error(), "passphrase") {
		t.Error(err)
	}
	read(nil, 1, true)
	os.Remove(f.PrivateKey)
	if _, err := f.Read(second); err == nil {
		t.Error("a missing key went unnoticed")
	}
	copied := read(nil, 1, true)
	if _, err := f.WriteCopy(second); err != nil {
		t.Fatal(err)
	}
	read(copied, 2, true)

	if err := copies.Prune([]Files{f}); err != nil {
		t.Fatal(err)
	}
	read(nil, 2, true)
	if err := copies.Prune(nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(string(copies)); err == nil {
		t.Error("the directory outlasts its last copy")
	}
}

func TestFilesAreBounded(t *testing.T) {
	dir := t.TempDir()
	var f Files
	f.Certificate, f.PrivateKey = certtest.Write(t, dir, "broker", certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{}))
	text, _ := os.ReadFile(f.Certificate)
	for size, fits := range map[int]bool{maxFile: true, maxFile + 1: false} {
		certtest.WriteFile(t, f.Certificate, []byte(string(text)+strings.Repeat("\n", size-len(text))))
		if _, err := f.ReadOriginal(nil); (err == nil) != fits {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
	f.Certificate = dir
	if _, err := f.ReadOriginal(nil); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Error(err)
	}
}
