package vm

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// Creating, changing and deleting a file does the same to its port.
func TestPortsOfDirectory(t *testing.T) {
	h := startHypervisor(t)
	h.write(t, "m2.toml", "at = \"vhost-user:../s/m2\"\naddress = \"10.1.0.12\"\n")
	h.write(t, "README", "no port")
	h.dir.scan()
	if got := h.list(); got != "m1 configuration, m2 directory" || !h.has("m2") {
		t.Fatalf("ports %s, socket %v", got, h.has("m2"))
	}
	before := h.ports.byName["m2"].backend
	h.dir.scan()
	if h.ports.byName["m2"].backend != before {
		t.Error("a port that is the same was reopened")
	}
	h.write(t, "m2.toml", "at = \"vhost-user:../s/m2b\"\naddress = \"10.1.0.12\"\n")
	h.dir.scan()
	if h.has("m2") || !h.has("m2b") {
		t.Errorf("sockets %v %v", h.has("m2"), h.has("m2b"))
	}
	if err := os.Remove(filepath.Join(h.directory, "m2.toml")); err != nil {
		t.Fatal(err)
	}
	h.dir.scan()
	if !h.has("m2b") {
		t.Error("a file that is replaced may be gone for a moment")
	}
	h.dir.scan()
	if got := h.list(); got != "m1 configuration" || h.has("m2b") {
		t.Errorf("ports %s, socket %v", got, h.has("m2b"))
	}
}

// An invalid file is logged once and stays in the status. Its existing port is not touched.
func TestPortFileMistakes(t *testing.T) {
	h := startHypervisor(t)
	good := fmt.Sprintf("at = %q\naddress = \"10.1.0.12\"\n", h.at("m2"))
	h.write(t, "m2.toml", good)
	h.dir.scan()
	before := h.ports.byName["m2"].backend
	for i, tt := range []struct{ text, want string }{
		{"at = ", "m2.toml: line 1"},
		{good + "mca = \"52:54:00:00:00:02\"\n", `m2.toml: line 3: unknown key "mca"`},
		{good + "name = \"m3\"\n", "remove the key, or rename the file to m3.toml"},
		{strings.ReplaceAll(good, ".12", ".11"), `address 10.1.0.11 is already used by port "m1"`},
		{"# " + strings.Repeat("x", config.MaxPortFileSize), "larger than the limit of 64 KiB"},
	} {
		h.write(t, "m2.toml", tt.text)
		h.dir.scan()
		if f := h.Status().Faults; len(f) != 0 {
			t.Errorf("%d: a file that may be half written is reported: %q", i, f)
		}
		h.dir.scan()
		h.dir.scan()
		if f := h.Status().Faults; len(f) != 1 || !strings.Contains(f[0], tt.want) {
			t.Errorf("%d: faults %q, expected %q", i, f, tt.want)
		}
		if n := h.log.Count("cannot apply VM port file"); n != i+1 {
			t.Errorf("%d: logged %d times", i, n)
		}
		if h.ports.byName["m2"].backend != before {
			t.Errorf("%d: the port that was there did not stay", i)
		}
	}
	h.write(t, "m2.toml", good)
	h.dir.scan()
	if f := h.Status().Faults; len(f) != 0 || h.log.Count("is valid again") != 1 {
		t.Errorf("faults %q", f)
	}
	// the name of a [[vm.port]] is taken
	h.write(t, "m1.toml", good)
	h.dir.scan()
	h.dir.scan()
	if f := h.Status().Faults; len(f) != 1 || !strings.Contains(f[0], `port "m1" is already defined in the configuration`) {
		t.Errorf("faults %q", f)
	}
	// a directory that cannot be read keeps its ports
	if err := os.RemoveAll(h.directory); err != nil {
		t.Fatal(err)
	}
	h.dir.scan()
	h.dir.scan()
	if f := h.Status().Faults; !h.has("m2") || len(f) == 0 || !strings.Contains(f[0], "no such file") || h.log.Count("existing ports are kept") != 1 {
		t.Errorf("faults %q", f)
	}
}
