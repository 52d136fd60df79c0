//go:build unix

package controlpath

import (
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newGateway(t *testing.T) Gateway {
	dir := t.TempDir()
	return Gateway{Shared: dir + "/control", File: dir + "/a.toml", Fingerprint: func() (string, error) { return "A", nil }}
}

// serve answers every request at a socket with the same text.
func serve(t *testing.T, path, answer string) {
	l, err := net.Listen("unix", path)
	must(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, answer) })}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}

const otherGateway = `{"file": "/b.toml", "fingerprint": "B"}`

func TestSharedSocket(t *testing.T) {
	for _, c := range []struct {
		holder, answer string
		isKept         bool
	}{
		{"this gateway, with its previous key", `{"file": "FILE", "fingerprint": "B"}`, true},
		{"this gateway, with a copy of its file", `{"file": "/b.toml", "fingerprint": "A"}`, true},
		{"no answer", "404 page not found", true},
		{"an embedded gateway", `{"fingerprint": "B"}`, true},
		{"another gateway", otherGateway, false},
		{"a long answer", strings.Repeat(" ", maxAnswer-256) + otherGateway, false},
		{"too long an answer", strings.Repeat(" ", maxAnswer) + otherGateway, true},
	} {
		g := newGateway(t)
		serve(t, g.Shared, strings.Replace(c.answer, "FILE", g.File, 1))
		if got := g.Path(); (got == g.Shared) != c.isKept {
			t.Errorf("with %s at the shared socket, the path is %s", c.holder, got)
		}
		g.Fingerprint = func() (string, error) { return "", fs.ErrPermission }
		if got := g.Path(); got != g.Shared {
			t.Errorf("with %s and another user's key, the path is %s", c.holder, got)
		}
	}
}

func TestOwnSocket(t *testing.T) {
	g := newGateway(t)
	own := g.File + ".sock"
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: own})
	must(t, err)
	stale.SetUnlinkOnClose(false)
	must(t, stale.Close())
	if got := g.Path(); got != g.Shared {
		t.Errorf("after a crash, the path is %s", got)
	}
	must(t, os.Remove(own))
	serve(t, own, "")
	if got := g.Path(); got != own {
		t.Errorf("the running gateway is sought at %s", got)
	}
}

func TestLongPath(t *testing.T) {
	for _, length := range []int{maxPath, maxPath + 1} {
		g := newGateway(t)
		dir := filepath.Dir(g.File) + "/"
		dir += strings.Repeat("d", length-len(dir+"/a.toml.sock"))
		must(t, os.Mkdir(dir, 0o700))
		g.Shared = dir + "/control"
		g.File = dir + "/a.toml"
		serve(t, g.Shared, otherGateway)
		want := g.File + ".sock"
		if length > maxPath {
			want = fmt.Sprintf("/tmp/sheaf-%d/a-%s.sock", os.Geteuid(), Tag(g.File))
		}
		if got := g.Path(); got != want {
			t.Errorf("%d bytes: got %s, want %s", length, got, want)
		}
	}
}

func TestPrivateDir(t *testing.T) {
	dir := t.TempDir() + "/private"
	must(t, makePrivateDir(dir))
	must(t, makePrivateDir(dir))
	must(t, os.Symlink(dir, dir+".link"))
	if makePrivateDir(dir+".link") == nil {
		t.Error("a link was accepted")
	}
	must(t, os.Chmod(dir, 0o777))
	if makePrivateDir(dir) == nil {
		t.Error("a directory that everyone can write to was accepted")
	}
}

func TestSpellingsHaveOneName(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	must(t, os.Symlink(".", "link"))
	name := Name(dir + "/new/a.toml")
	if got := Name("link/new/a.toml"); got != name || Name("a.toml") == name {
		t.Errorf("the names are %s, %s and, for another file, %s", name, got, Name("a.toml"))
	}
}
