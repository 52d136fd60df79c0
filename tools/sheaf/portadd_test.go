package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

// A guestGateway is a running gateway with the port m1, on a host without QEMU in its PATH.
type guestGateway struct {
	t           *testing.T
	config, dir string
}

func startGuestGateway(t *testing.T) guestGateway {
	t.Setenv("PATH", "")
	config := clitest.GuestsConfig(t)
	started(t, config)
	return guestGateway{t, config, filepath.Dir(config)}
}

// run runs a line in which DIR stands for the gateway's directory, and returns its standard output.
func (g guestGateway) run(line string, code int, wants ...string) string {
	g.t.Helper()
	got := sheaf(g.t, nil, append(strings.Fields(strings.ReplaceAll(line, "DIR", g.dir)), "-c", g.config)...)
	if got.Code != code {
		g.t.Fatalf("%s gives %+v, want the exit code %v", line, got, code)
	}
	clitest.WantWords(g.t, strings.ReplaceAll(got.Stdout+got.Stderr, g.dir, "DIR"), wants...)
	return got.Stdout
}

func TestPortAddChooses(t *testing.T) {
	g := startGuestGateway(t)
	first := g.run("port add m2", 0, "added port m2 at vhost-user:DIR/m2.sock", "path=DIR/m2.sock", "mac=52:")
	if !strings.HasPrefix(first, "-object ") || strings.Count(first, "\n") != 1 {
		t.Errorf("the output is not only arguments: %q", first)
	}
	for _, line := range []string{"port add m2", "port add m2 --save", "port add --save m2", "port add m2 --save vhost-user"} {
		g.run("reload", 0)
		if again := g.run(line, 0); again != first {
			t.Errorf("%s: got %q, want %q", line, again, first)
		}
	}
	g.run("port add m2 --libvirt", 0, "kept port m2", "<devices>", "path='DIR/m2.sock'")
	g.run("port add m1", 0, "kept port m1", "path=DIR/s/m1")
	g.run("port add m2 stream", 2, "already exists")
	g.run("port add ../m3", 2, "expected letters")
	g.run("port add m3 dgram --libvirt", 2, "only for a vhost-user port")
	g.run("port add m3 Stream --mac 52:54:00:00:00:03", 0, "added port m3 at stream:DIR/m3.sock", "mac=52:54:00:00:00:03")
}

func TestPortSaveSpellings(t *testing.T) {
	g := startGuestGateway(t)
	original := clitest.ReadText(t, g.config)
	for _, c := range []struct{ add, file, remove string }{
		{"a --save", "sheaf.toml", "a --save"},
		{"--save b stream:DIR/b", "sheaf.toml", "--save b"},
		{"--save DIR/sheaf.toml d stream:DIR/d", "sheaf.toml", "--save DIR/sheaf.toml d"},
		{"e --save DIR/ports stream:DIR/e", "ports/e.toml", "e --save=DIR/ports"},
		{"f --save DIR/ports", "ports/f.toml", "f --save"},
		{"--save DIR/ports g", "ports/g.toml", "g --save DIR/ports"},
	} {
		g.run("port add "+c.add, 0)
		clitest.WantWords(t, clitest.ReadText(t, filepath.Join(g.dir, c.file)), ":"+g.dir)
		g.run("port remove "+c.remove, 0)
		if left, _ := os.ReadDir(filepath.Join(g.dir, "ports")); len(left) > 0 || clitest.ReadText(t, g.config) != original {
			t.Fatalf("port remove %s has left the port", c.remove)
		}
	}
	g.run("port add h --save DIR/ports", 0)
	g.run("port add h --save", 0)
	if clitest.ReadText(t, g.config) != original {
		t.Error("a port of the directory was saved in the configuration too")
	}
	g.config = clitest.GuestsConfig(t)
	g.run("port add i --save --control DIR/c", 2, "is not the configuration of the gateway")
}

func TestOnlyReloadUnplugs(t *testing.T) {
	g := startGuestGateway(t)
	g.run("port add m2", 0)
	g.run("set profile=metered", 0)
	g.run("port list", 0, "m2.sock")
	g.run("reload", 0)
	g.run("port remove m2", 2, "does not exist")
}
