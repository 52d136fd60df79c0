package configedit

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// What --save writes to a configuration reads as meant, and all else stays; del takes the
// same lines out.
func TestSavePort(t *testing.T) {
	path := guestsConfig(t)
	before := readText(t, path)
	at := "vhost-user:/run/a b"
	p := config.VMPort{Name: "m2", At: at, Dial: true, MAC: "52:54:00:00:00:02", Address: config.Prefixes{{Prefix: netip.MustParsePrefix("10.1.0.12/32")}}}
	for range 2 { // the second time it is there
		if err := AddPort(path, &p); err != nil {
			t.Fatal(err)
		}
	}
	added := "\n[[vm.port]]\nname = 'm2'\ndial = true\nmac = '52:54:00:00:00:02'\naddress = ['10.1.0.12']\nat = '" + at + "'\n"
	if got := readText(t, path); got != before+added {
		t.Errorf("the file is\n%s\nwant\n%s", got, before+added)
	}
	other := p
	other.Dial = false
	if err := AddPort(path, &other); err == nil || !strings.Contains(err.Error(), `has a different [[vm.port]] "m2"`) {
		t.Error(err)
	}
	if err := RemovePort(path, "m1"); err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(before, "[[vm.port]]\nname = \"m1\" # it\nat = \"vhost-user:s/m1\"\naddress = \"10.1.0.11\"\n", "", 1) + added
	if got := readText(t, path); got != want || got == before+added {
		t.Errorf("without the port m1, the file is\n%s\nwant\n%s", got, want)
	}
	for _, name := range []string{"m2", "m2", "m9"} {
		if err := RemovePort(path, name); err != nil {
			t.Fatal(err)
		}
	}
	if got := readText(t, path); got != strings.TrimSuffix(want, added) {
		t.Errorf("the file is\n%s\nwant\n%s", got, strings.TrimSuffix(want, added))
	}
	inline := strings.Replace(before, "[vm] # guests\naddress = [\"10.1.0.1/24\"]\ndirectory = \"ports\"\n\n# The first.\n[[vm.port]]\nname = \"m1\" # it\nat = \"vhost-user:s/m1\"\naddress = \"10.1.0.11\"\n", "vm = { address = \"10.1.0.1/24\", port = [{ name = \"m1\", at = \"vhost-user:s/m1\" }] }\n", 1)
	writeText(t, path, inline)
	if err := AddPort(path, &p); err == nil || !strings.Contains(err.Error(), "do it by hand") {
		t.Error(err)
	}
	if err := RemovePort(path, "m1"); err == nil || !strings.Contains(err.Error(), "do it by hand") {
		t.Error(err)
	}
	if got := readText(t, path); got != inline {
		t.Errorf("the file is\n%s\nwant it unchanged:\n%s", got, inline)
	}
	writeText(t, path, strings.Split(before, "[vm]")[0]+"[terminate]\nprefixes = [\"10.1.0.0/24\"]\n"+before[strings.Index(before, "[[peer]]"):])
	if err := AddPort(path, &p); err == nil || !strings.Contains(err.Error(), "has no [vm]") {
		t.Error(err)
	}
	folder := t.TempDir()
	for range 2 {
		if err := AddPort(folder, &p); err != nil {
			t.Fatal(err)
		}
	}
	if err := AddPort(folder, &other); err == nil || !strings.Contains(err.Error(), "change it by hand") {
		t.Error(err)
	}
	for range 2 {
		if err := RemovePort(folder, "m2"); err != nil {
			t.Fatal(err)
		}
	}
	if left, _ := os.ReadDir(folder); len(left) != 0 {
		t.Errorf("left %v", left)
	}
}

func TestRemovePortSparesOtherFiles(t *testing.T) {
	path := guestsConfig(t)
	before := readText(t, path)
	err := RemovePort(filepath.Dir(path), strings.TrimSuffix(filepath.Base(path), ".toml"))
	if err == nil || readText(t, path) != before {
		t.Errorf("got %v", err)
	}
}

func TestSavedPortGetsItsUser(t *testing.T) {
	path := guestsConfig(t)
	folder := t.TempDir()
	file := filepath.Join(folder, "m2.toml")
	before := readText(t, path)
	plain := config.VMPort{Name: "m2", At: "vhost-user:/run/m2"}
	admitting := plain
	admitting.User = "qemu"
	for _, place := range []string{path, folder} {
		for _, p := range []config.VMPort{plain, admitting, admitting, plain} {
			if err := AddPort(place, &p); err != nil {
				t.Fatal(err)
			}
		}
		if err := SetPortUser(place, "m2", "root"); err == nil || !strings.Contains(err.Error(), "do it by hand") {
			t.Errorf("a second user: %v", err)
		}
		if SetPortUser(place, "m9", "root") == nil {
			t.Error("a port that is not saved has got a user")
		}
	}
	if err := SetPortUser(path, "m1", "107"); err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(before, "[[vm.port]]\n", "[[vm.port]]\nuser = '107'\n", 1) + "\n[[vm.port]]\nuser = 'qemu'\nname = 'm2'\nat = 'vhost-user:/run/m2'\n"
	if got := readText(t, path); got != want {
		t.Errorf("got:\n%s", got)
	}
	if p, err := config.LoadPort(file); err != nil || !p.Same(&admitting) || !IsSavedPort(file) {
		t.Errorf("got %v from:\n%s", err, readText(t, file))
	}
}
