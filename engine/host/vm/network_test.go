package vm

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/testbed/logtest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/netstack/link"
)

// hypervisor is a Network with one configured port, m1, and an empty port directory.
type hypervisor struct {
	*Network
	sockets, directory string
	log                logtest.Buffer
}

func startHypervisor(t *testing.T) *hypervisor {
	t.Helper()
	dir := t.TempDir()
	h := &hypervisor{sockets: filepath.Join(dir, "s"), directory: filepath.Join(dir, "ports")}
	err := errors.Join(os.Mkdir(h.sockets, 0o700), os.Mkdir(h.directory, 0o700))
	if err != nil {
		t.Fatal(err)
	}
	table := &config.VM{
		Address: prefixes("10.1.0.1/24"), Directory: h.directory,
		Ports: []config.VMPort{{Name: "m1", At: h.at("m1"), Address: prefixes("10.1.0.11/32")}},
	}
	if h.Network, err = Open(&config.Config{VM: table}, Host{Log: h.log.Logger()}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	return h
}

func prefixes(s string) config.Prefixes { return config.Prefixes{{Prefix: netip.MustParsePrefix(s)}} }

// list returns the names and origins of the ports.
func (h *hypervisor) list() string {
	var all []string
	for _, p := range h.Status().Ports {
		all = append(all, p.Name+" "+p.From)
	}
	return strings.Join(all, ", ")
}

func (h *hypervisor) at(name string) string { return "vhost-user:" + h.socket(name) }

func (h *hypervisor) socket(name string) string { return filepath.Join(h.sockets, name) }

// has reports whether a port's socket exists.
func (h *hypervisor) has(name string) bool {
	info, err := os.Lstat(h.socket(name))
	return err == nil && info.Mode()&fs.ModeSocket != 0
}

// write atomically replaces a file in the port directory.
func (h *hypervisor) write(t *testing.T, name, text string) {
	t.Helper()
	temporary := filepath.Join(h.directory, ".new")
	if err := os.WriteFile(temporary, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(temporary, filepath.Join(h.directory, name)); err != nil {
		t.Fatal(err)
	}
}

// A reload undoes commands and leaves unchanged ports connected.
func TestPortsReload(t *testing.T) {
	h := startHypervisor(t)
	h.write(t, "m2.toml", fmt.Sprintf("at = %q\n", h.at("m2")))
	h.dir.scan()
	for _, name := range []string{"m3", "m4"} {
		if err := h.AddPort(config.VMPort{Name: name, At: h.at(name)}); err != nil {
			t.Fatal(err)
		}
	}
	before := h.ports.byName
	ends := map[string]backend{"m1": before["m1"].backend, "m3": before["m3"].backend}
	if err := h.DelPort("m2"); err != nil {
		t.Fatal(err)
	}
	h.dir.scan()
	if h.has("m2") {
		t.Error("a port that was removed by command came back by itself")
	}
	want := []config.VMPort{h.cfg.Ports[0], {Name: "m3", At: h.at("m3")}, {Name: "m5", At: h.at("m4")}}
	if err := h.Reload(want); err != nil {
		t.Fatal(err)
	}
	if got := h.list(); got != "m1 configuration, m2 directory, m3 configuration, m5 configuration" {
		t.Errorf("ports %s", got)
	}
	for name, e := range ends {
		if h.ports.byName[name].backend != e {
			t.Errorf("%s was reopened", name)
		}
	}
	want = []config.VMPort{{Name: "m1", At: h.at("m1"), Address: prefixes("10.1.0.21/32")}}
	if err := h.Reload(want); err != nil {
		t.Fatal(err)
	}
	if got := h.list(); got != "m1 configuration, m2 directory" || h.ports.byName["m1"].backend == ends["m1"] {
		t.Errorf("ports %s", got)
	}
}

// A refresh applies what has changed in the configuration, and undoes no command.
func TestPortsRefresh(t *testing.T) {
	h := startHypervisor(t)
	h.write(t, "m2.toml", fmt.Sprintf("at = %q\n", h.at("m2")))
	h.dir.scan()
	m1 := h.cfg.Ports[0]
	m3 := config.VMPort{Name: "m3", At: h.at("m3")}
	m4 := config.VMPort{Name: "m4", At: h.at("m4")}
	broken := config.VMPort{Name: "m5", At: h.at("none/m5")}
	if err := errors.Join(h.AddPort(m3), h.DelPort("m1"), h.DelPort("m2")); err != nil {
		t.Fatal(err)
	}
	plugged := h.ports.byName["m3"].backend
	for i, step := range []struct {
		tables []config.VMPort
		want   string
		fails  bool
	}{
		{[]config.VMPort{m1}, "m3 command", false},
		{[]config.VMPort{m1, m4, broken}, "m3 command, m4 configuration", true},
		{[]config.VMPort{m1, broken}, "m3 command", true},
		{[]config.VMPort{{Name: "m1", At: m1.At}, m3}, "m1 configuration, m3 configuration", false},
	} {
		err := h.Refresh(step.tables)
		if got := h.list(); got != step.want || (err != nil) != step.fails || h.ports.byName["m3"].backend != plugged {
			t.Errorf("step %d: ports %s, error %v", i, got, err)
		}
	}
}

func TestFailedChangeKeepsPort(t *testing.T) {
	h := startHypervisor(t)
	h.write(t, "m2.toml", fmt.Sprintf("at = %q\n", h.at("m2")))
	h.dir.scan()
	h.write(t, "m2.toml", fmt.Sprintf("at = %q\n", h.at("none/m2")))
	h.dir.scan()
	h.dir.scan()
	if f := h.Status().Faults; len(f) != 1 || !h.has("m2") || h.list() != "m1 configuration, m2 directory" {
		t.Errorf("faults %q, ports %s", f, h.list())
	}
}

// Counters continue when a port returns. The port that was removed first is forgotten first.
func TestPortTotals(t *testing.T) {
	of := func(s link.Status) backendStatus { return backendStatus{Status: s} }
	c := newTotals()
	c.keep("m1", of(link.Status{Connects: 1, Received: 2, Sent: 3, Dropped: 4, Invalid: 5, Up: true}))
	if got := c.with("m1", of(link.Status{Connects: 1, Received: 1})); got.Connects != 2 || got.Received != 3 || got.Sent != 3 || got.Dropped != 4 || got.Invalid != 5 || got.Up {
		t.Errorf("the totals are %+v, want 2 connects, 3 received, 3 sent, 4 dropped and 5 invalid, and the port down", got)
	}
	for i := range maxTotals - 1 {
		c.keep(fmt.Sprint(i), of(link.Status{Received: 1}))
	}
	c.keep("m1", of(link.Status{Received: 1}))
	if c.with("m1", of(link.Status{})).Received != 3 || c.with("0", of(link.Status{})).Received != 1 {
		t.Error("forgotten while there is room")
	}
	c.keep("one more", of(link.Status{Received: 1}))
	if c.with("m1", of(link.Status{})).Received != 3 || c.with("0", of(link.Status{})).Received != 0 || len(c.byName) != maxTotals || len(c.order) != maxTotals {
		t.Errorf("%d names", len(c.byName))
	}
}
