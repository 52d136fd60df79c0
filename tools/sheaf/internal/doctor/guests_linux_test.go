package doctor

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/acl"
	"sheaf/internal/base/system"
	"sheaf/netstack/link"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hypervisor"
)

func TestWhyAHypervisorIsNotConnected(t *testing.T) {
	const qemuUID, serviceUID = 61001, 61002
	dir, err := os.MkdirTemp("/tmp", "sheaf-doctor") // Other users cannot enter the parent of t.TempDir.
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "s")
	var l net.Listener
	if l, err = link.Listen(socket); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	h := localHost()
	h.Root = t.TempDir()
	write := func(path, text string) {
		if err := os.MkdirAll(filepath.Dir(h.File(path)), 0o700); err != nil {
			t.Fatal(err)
		}
		clitest.WriteText(t, h.File(path), text)
	}
	grant := func(path string, how uint16) {
		if err := acl.Grant(path, qemuUID, how); err != nil {
			t.Fatal(err)
		}
	}
	want := func(p status.Port, parts ...string) {
		t.Helper()
		var out bytes.Buffer
		d := &doctor{host: h, out: &out}
		d.account.UID = serviceUID
		d.account.GID = serviceUID
		p.Name = "m1"
		p.Kind = config.KindVhostUser
		p.At = p.Kind + ":" + socket
		d.checkGuest(&p, hypervisor.FindProcesses(h.Machine))
		got := strings.ReplaceAll(out.String(), dir, "DIR")
		clitest.WantWords(t, got, parts...)
		if strings.Contains(got, "start the") {
			t.Errorf("doctor says to start something:\n%s", got)
		}
	}
	want(status.Port{}, "warn", "no hypervisor has connected")
	want(status.Port{User: "61001"}, "warn", "the hypervisor's user, 61001, has no permission for DIR/s", "the gateway's log")
	want(status.Port{Dial: true}, "warn", "the gateway's user, 61002, has no permission for the hypervisor's socket")

	write("/proc/7/cmdline", "qemu-system-x86_64\x00-chardev\x00socket,path="+socket+"\x00")
	write("/proc/7/status", "Uid: 0 0 0 61001\nGid: 0 0 0 61001\nCapEff: 0\n")
	want(status.Port{}, "warn", "running as process 7, but its user, 61001, has no permission for DIR/s", `user = "61001"`)
	write("/etc/libvirt/qemu.conf", `user = "+61001"`)
	want(status.Port{Link: link.Status{Connects: 1}}, "warn", "sheaf port add --save --libvirt m1")
	want(status.Port{From: "command"}, "warn", "sheaf port add --libvirt m1")
	want(status.Port{User: "61003"}, "warn", `user = "61001"`)
	grant(socket, system.Write)
	want(status.Port{}, "warn", "has no permission for DIR fix:", "setfacl -m u:61001:x DIR")
	grant(dir, system.Search)
	want(status.Port{}, "warn", "running as process 7, but is not connected")

	write("/proc/7/status", "Uid: 0 0 0 61003\nGid: 0 0 0 61003\nCapEff: 2\n")
	want(status.Port{}, "warn", "running as process 7, but is not connected")
}
