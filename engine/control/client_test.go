package control

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	_ "sheaf/internal/testbed/testenv"
	"sheaf/netstack/link"
)

func TestDialFallsBackToFormerSocket(t *testing.T) {
	dir := t.TempDir()
	current, former := filepath.Join(dir, "current"), filepath.Join(dir, "former")
	listen := func(path string) net.Listener {
		l, err := link.Listen(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	reaches := func(path, want string) {
		t.Helper()
		got := ""
		c, err := dialWithFallback(t.Context(), path, []string{current, former})
		if err == nil {
			got = c.RemoteAddr().String()
			c.Close()
		}
		if got != want {
			t.Errorf("%s reaches %q (%v), want %q", path, got, err, want)
		}
	}
	reaches(current, "")
	old := listen(former)
	reaches(current, former)
	reaches(filepath.Join(dir, "custom"), "")
	listen(current)
	reaches(current, current)
	reaches(former, former)
	old.Close()
	reaches(former, current)

	// The permission check also applies to the fallback.
	if err := os.Chmod(current, 0o666); err != nil {
		t.Fatal(err)
	}
	reaches(former, "")
}
