package doctor

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/netstack/firsthop"
	"sheaf/netstack/link"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/view"
)

// Doctor says what keeps guests from working, and how to fix it.
func TestDoctorGuests(t *testing.T) {
	configPath := clitest.GuestsConfig(t)
	dir := filepath.Dir(configPath)
	examine := func(running *engine.Status) string {
		t.Helper()
		var out bytes.Buffer
		d := &doctor{host: localHost(), path: configPath, out: &out, running: running}
		d.checkConfig(t.Context())
		if d.cfg == nil {
			t.Fatalf("doctor has loaded no configuration:\n%s", out.String())
		}
		out.Reset()
		d.checkGuests()
		return strings.Join(strings.Fields(out.String()), " ")
	}
	want := func(got string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(got, part) {
				t.Errorf("no %q in\n%s", part, got)
			}
		}
	}
	want(examine(nil), "ok guests the sockets of 1 port can be created")
	want(examine(&engine.Status{}), "warn guests the running gateway has no [vm]", "fix: restart")
	running := clitest.GuestsStatus()
	idle := status.Port{Name: "m6", Kind: config.KindVhostUser, Link: link.Status{Up: true, Connects: 1}}
	well := status.Port{Name: "m7", Kind: config.KindVhostUser, Link: link.Status{Up: true, Connects: 1}, Counters: firsthop.Counters{Received: 1}, Addresses: running.Guests.Ports[0].Addresses}
	dials := status.Port{Name: "m8", At: "vhost-user:/s/m8", Dial: true}
	running.Guests.Ports = append(running.Guests.Ports, idle, well, dials)
	want(examine(running), "FAIL guests m5.toml: line 1", "warn guests m1: 2 packets refused: the source address is not the guest's",
		"FAIL guests m2: the guest was disconnected: no memory table", "docs/vm.md", "warn guests m3: no hypervisor has connected to vhost-user:/s/m3", "warn guests m4: the guest has disconnected",
		"warn guests m6: the guest is connected but has sent nothing", "ok guests m7 is up, with 10.1.0.11, fd01::11", "warn guests m8: nothing is listening at vhost-user:/s/m8")
	running.Guests.Ports = running.Guests.Ports[1:]
	want(examine(running), `warn guests the running gateway does not have port "m1"`)
	clitest.WriteText(t, filepath.Join(dir, "s", "m1"), "")
	want(examine(nil), `FAIL guests port "m1": `+filepath.Join(dir, "s", "m1")+" exists and is not a socket fix: remove it")
	if err := os.RemoveAll(filepath.Join(dir, "ports")); err != nil {
		t.Fatal(err)
	}
	want(examine(nil), "FAIL guests [vm] directory: open ")
	text := clitest.ReadText(t, configPath)
	clitest.WriteText(t, configPath, strings.Replace(text[:strings.Index(text, "# The first.")], "directory = \"ports\"\n", "", 1)+text[strings.Index(text, "# The peer."):])
	want(examine(nil), "warn guests [vm] has no port")

	well.Link.Dropped = 1
	well.Counters.Spoofed.MAC = 1
	well.RecentLosses = []string{"no guest"}
	running.Guests = &status.Guests{Ports: []status.Port{well}}
	if got := examine(running); strings.Contains(got, "warn") || len(view.Warnings(running)) > 0 {
		t.Errorf("a healthy guest on a command's port: %s %v", got, view.Warnings(running))
	}
	well.Refusal = "address 10.1.0.12 was refused"
	running.Guests.Ports = []status.Port{well, {Name: "m9", Link: link.Status{Idle: true}}}
	want(examine(running), "warn guests m7: "+well.Refusal, "m9: the hypervisor is connected, but", "share=on")
}

func TestDoctorNamesTheKeyThatRoutesGuests(t *testing.T) {
	for keys, want := range map[string]bool{"": false, "host = true\n": true, "host = true\nrouted = true\n": false} {
		p := newFakeHost(t)
		p.config += "[vm]\naddress = [\"10.7.0.1/24\"]\n" + keys
		var out bytes.Buffer
		d := p.doctor(t, &out)
		d.checkConfig(t.Context())
		d.running = clitest.GuestsStatus()
		d.running.Unroutable = 3
		d.checkGuests()
		if got := strings.Contains(out.String(), "routed = true"); got != want {
			t.Errorf("with the keys %q, doctor names vm.routed: %v, want %v:\n%s", keys, got, want, &out)
		}
	}
}
