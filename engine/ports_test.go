package engine

import (
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// A hypervisor is a gateway with guests whose peer never calls, and its folders.
type hypervisor struct {
	*site
	control, sockets, directory string
	text                        string // of its configuration
}

// startHypervisor starts one with a [[vm.port]] "m1", an empty directory of ports, and
// further tables.
func startHypervisor(t *testing.T, tables string) *hypervisor {
	t.Helper()
	h := configureHypervisor(t, metricsKey(t), tables)
	h.site = start(t, h.text)
	return h
}

// configureHypervisor writes the files for startHypervisor, with further keys and tables.
func configureHypervisor(t *testing.T, keys, tables string) *hypervisor {
	t.Helper()
	dir := t.TempDir()
	h := &hypervisor{control: filepath.Join(dir, "c"), sockets: filepath.Join(dir, "s"), directory: filepath.Join(dir, "ports")}
	for _, d := range []string{h.sockets, h.directory} {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	newKey(t, filepath.Join(dir, "key"))
	h.text = keys + fmt.Sprintf(`key = %q
listen = "127.0.0.1:0"
control = %q
[[peer]]
name = "a"
fingerprint = %q
allowed = ["10.2.0.0/24"]
[vm]
address = ["10.1.0.1/24", "fd01::1/64"]
directory = %q
[[vm.port]]
name = "m1"
at = %q
address = ["10.1.0.11", "fd01::11"]
`, filepath.Join(dir, "key"), h.control, newKey(t, filepath.Join(dir, "a")), h.directory, h.at("m1")) + tables
	return h
}

// at is where a port of this name is.
func (h *hypervisor) at(name string) string { return "vhost-user:" + h.socket(name) }

func (h *hypervisor) socket(name string) string { return filepath.Join(h.sockets, name) }

// has tells whether a port's socket is there.
func (h *hypervisor) has(name string) bool {
	info, err := os.Lstat(h.socket(name))
	return err == nil && info.Mode()&fs.ModeSocket != 0
}

// listed returns the ports as text.
func (h *hypervisor) ports(t *testing.T) string {
	t.Helper()
	all, err := NewClient(h.control).Ports(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var text []string
	for i := range all {
		text = append(text, all[i].Name+" "+all[i].From)
	}
	return strings.Join(text, ", ")
}

// write writes a file of the directory.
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

// Ports come and go by the control socket, with their sockets; an ordinary user's gateway
// needs nothing else.
func TestPortsByCommand(t *testing.T) {
	h := startHypervisor(t, "")
	c, ctx := NewClient(h.control), t.Context()
	if info, err := os.Stat(h.socket("m1")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("socket %v, %v", info, err)
	}
	m2 := config.VMPort{Name: "m2", At: h.at("m2"), MAC: "52:54:00:00:00:02", Address: Prefixes{{Prefix: netip.MustParsePrefix("10.1.0.12/32")}}}
	if err := c.AddPort(ctx, m2); err != nil || !h.has("m2") {
		t.Fatalf("%v, socket %v", err, h.has("m2"))
	}
	if err := c.AddPort(ctx, m2); err != nil {
		t.Errorf("the same again: %v", err)
	}
	if got := h.ports(t); got != "m1 configuration, m2 command" {
		t.Errorf("ports %s", got)
	}
	metrics := h.metrics(t)
	for _, want := range []string{
		`sheaf_port_up{port="m2"} 0`, `sheaf_port_frames_total{direction="received",port="m1"} 0`, `sheaf_port_lost_total{port="m2",reason="spoofed ARP"} 0`,
		"sheaf_port_faults 0", "sheaf_guest_spoofed_packets_total 0",
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("no %s in the metrics:\n%s", want, metrics)
		}
	}
	for _, bad := range []struct {
		p    config.VMPort
		want string
	}{
		{config.VMPort{Name: "m2", At: h.at("m3")}, `port "m2" already exists at ` + m2.At + "; remove it first"},
		{config.VMPort{Name: "m3", At: h.at("m2")}, `port "m3": at = "` + m2.At + `": the socket is already used by port "m2"`},
		{config.VMPort{Name: "m3", At: h.at("m3"), MAC: "52-54-00-00-00-02"}, `is already used by port "m2"`},
		{config.VMPort{Name: "m3", At: h.at("m3"), Address: m2.Address}, `address 10.1.0.12 is already used by port "m2"`},
		{config.VMPort{Name: "m3", At: h.at("m3"), Address: Prefixes{{Prefix: netip.MustParsePrefix("10.3.0.12/32")}}}, "is outside the networks of [vm]"},
		{config.VMPort{Name: "../m3", At: h.at("m3")}, "expected letters, digits"},
		{config.VMPort{Name: "m3", At: h.at("none/m3")}, `port "m3": `},
	} {
		if err := c.AddPort(ctx, bad.p); err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%+v: error %v, expected %q", bad.p, err, bad.want)
		}
	}
	if err := c.DelPort(ctx, "m2"); err != nil || h.has("m2") {
		t.Errorf("%v, socket %v", err, h.has("m2"))
	}
	if err := c.DelPort(ctx, "m2"); err == nil || !strings.Contains(err.Error(), `port "m2" does not exist`) {
		t.Errorf("twice: %v", err)
	}
	// what a port that failed had taken is free
	if err := c.AddPort(ctx, config.VMPort{Name: "m3", At: h.at("m2"), MAC: m2.MAC, Address: m2.Address}); err != nil {
		t.Error(err)
	}
	if err := c.DelPort(ctx, "m1"); err != nil || h.has("m1") {
		t.Errorf("one of the configuration: %v", err)
	}
	h.stop()
	if left, _ := os.ReadDir(h.sockets); len(left) != 0 {
		t.Errorf("sockets are left: %v", left)
	}
}

// A gateway without [vm] says so.
func TestPortsWithoutGuests(t *testing.T) {
	_, socket := lone(t)
	c := NewClient(socket)
	_, err := c.Ports(t.Context())
	for _, err := range []error{err, c.AddPort(t.Context(), config.VMPort{Name: "m"}), c.DelPort(t.Context(), "m")} {
		if err == nil || !strings.Contains(err.Error(), "has no [vm]") {
			t.Error(err)
		}
	}
}

// A [[vm.port]] that cannot be opened keeps the gateway from starting, and what was opened
// before it is taken back.
func TestPortKeepsGatewayFromStarting(t *testing.T) {
	h := startHypervisor(t, "")
	h.stop()
	cfg, err := config.Parse([]byte(h.text + fmt.Sprintf("[[vm.port]]\nname = \"m9\"\nat = %q\n", h.at("none/m9"))))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := New(cfg, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), `port "m9"`) {
		t.Error(err)
	}
	if left, _ := os.ReadDir(h.sockets); len(left) != 0 {
		t.Errorf("sockets are left: %v", left)
	}
}

// What keeps ports from being opened is found beforehand.
func TestInspectPorts(t *testing.T) {
	h := configureHypervisor(t, "", "")
	h.write(t, "m2.toml", fmt.Sprintf("at = %q\n", h.at("none/m2")))
	h.write(t, "m3.toml", "at = \"\"\n")
	h.write(t, "m4.toml", fmt.Sprintf("at = %q\ndial = true\n", h.at("none/m4")))
	h.write(t, "m5.toml", fmt.Sprintf("at = %q\n", h.at("m5")))
	if err := os.WriteFile(h.socket("m5"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Parse([]byte(h.text))
	if err != nil {
		t.Fatal(err)
	}
	ports, faults := config.InspectPorts(cfg)
	var names, texts []string
	for _, p := range ports {
		names = append(names, p.Name)
	}
	for _, f := range faults {
		texts = append(texts, f.Error())
	}
	if !slices.Equal(names, []string{"m1", "m2", "m4", "m5"}) {
		t.Errorf("ports %q", names)
	}
	for i, want := range []string{"m3.toml: line 1: at is missing", `port "m2": the socket directory`, `port "m5": ` + h.socket("m5") + " exists and is not a socket; remove it"} {
		if i >= len(texts) || !strings.Contains(texts[i], want) {
			t.Errorf("faults %q, expected %q", texts, want)
		}
	}
	if os.Getuid() == 0 { // may write anywhere
		return
	}
	if err := os.Chmod(h.sockets, 0o500); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(h.sockets, 0o700)
	if _, faults := config.InspectPorts(cfg); len(faults) < 2 || !strings.Contains(faults[1].Error(), `port "m1": cannot create the socket`) {
		t.Errorf("the faults are %v, want the second to say that the socket of m1 cannot be created", faults)
	}
}

// The gateway looks at its directory by itself.
func TestPortsAreWatched(t *testing.T) {
	h := startHypervisor(t, "")
	h.write(t, "m2.toml", fmt.Sprintf("at = %q\n", h.at("m2")))
	eventually(t, "the port exists", func() bool { return h.has("m2") })
}

func TestReloadAppliesPorts(t *testing.T) {
	h := startHypervisor(t, "")
	h.mustReload(t, h.text, `name = "m1"`, `name = "m2"`)
	if got := h.ports(t); got != "m2 configuration" {
		t.Errorf("ports %s", got)
	}
	without := *h.g.cfg
	without.VM = nil
	if err := h.g.Reload(&without); err == nil || !strings.Contains(err.Error(), "restart the gateway to change vm") {
		t.Error(err)
	}
}
