//go:build unix

package controlpath

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/base/system/systemtest"
)

func TestSocketOnWindows(t *testing.T) {
	profile := systemtest.FakeWindows(t)
	for _, length := range []int{maxPath, maxPath + 1} {
		g := newGateway(t)
		dir := filepath.Dir(g.File) + "/"
		g.File = dir + strings.Repeat("a", length-len(dir+".toml.sock")) + ".toml"
		g.Shared = WindowsSocket()

		want := g.File + ".sock"
		if length > maxPath {
			want = profile + "/sheaf/" + Name(g.File) + ".sock"
		}
		if got := g.Path(); got != want {
			t.Errorf("%d bytes: the socket is %s, want %s", length, got, want)
		}

		must(t, MakeDir(g.Shared, want))
		serve(t, want, "")
		if got := g.Path(); got != want {
			t.Errorf("%d bytes: the running gateway is sought at %s, want %s", length, got, want)
		}
	}
}

func TestDefaultFileOnWindows(t *testing.T) {
	own := systemtest.FakeWindows(t) + "/sheaf/sheaf.toml"
	service := t.TempDir() + "/sheaf.toml"
	check := func(files, want string) {
		t.Helper()
		if got := defaultFile(service); got != want {
			t.Errorf("with %s, the default is %s, want %s", files, got, want)
		}
	}

	check("neither file", own)
	must(t, os.WriteFile(service, nil, 0o600))
	check("the service's file", service)
	must(t, os.Mkdir(filepath.Dir(own), 0o700))
	must(t, os.WriteFile(own, nil, 0o600))
	check("both files", own)
}
