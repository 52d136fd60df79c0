//go:build !slim

package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sheaf/internal/base/acl"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/cmd/port"
)

const qemuUID, qemuUser = 61001, "61001"

// addForLibvirt runs "port add --libvirt" on a host whose libvirt runs QEMU as a user, and returns all output.
func (g guestGateway) addForLibvirt(user, words string, wants ...string) string {
	g.t.Helper()
	host := machine.Machine{Root: g.t.TempDir()}
	if err := os.MkdirAll(host.File("/etc/libvirt"), 0o700); err != nil {
		g.t.Fatal(err)
	}
	clitest.WriteText(g.t, host.File("/etc/libvirt/qemu.conf"), "user = "+strconv.Quote(user))
	root := &cobra.Command{Use: "sheaf"}
	root.AddCommand(port.New(host))
	got := clitest.Run(g.t, root, nil, strings.Fields(strings.ReplaceAll("port add "+words+" --libvirt -c "+g.config, "DIR", g.dir))...)
	if got.Code != 0 || !strings.HasPrefix(got.Stdout, "<memoryBacking>") {
		g.t.Fatalf("port add %s gives %+v, want success and XML that begins with <memoryBacking>", words, got)
	}
	output := strings.ReplaceAll(got.Stderr+got.Stdout, g.dir, "DIR")
	clitest.WantWords(g.t, output, wants...)
	return output
}

func (g guestGateway) wantAdmitted(socket string, want bool) {
	g.t.Helper()
	if o, err := acl.FindObstacles(filepath.Join(g.dir, socket), acl.User{UID: qemuUID}); err != nil || o.Socket == want {
		g.t.Errorf("%s: got %+v and %v", socket, o, err)
	}
}

func TestLibvirtPortRemembersItsUser(t *testing.T) {
	g := startGuestGateway(t)
	if err := os.Chmod(g.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, words := range map[string]string{"a": "a --save --address 10.1.0.20", "b": "b --save DIR/ports"} {
		for range 2 {
			g.addForLibvirt(qemuUser, words, "admits QEMU's user, "+qemuUser, "setfacl -m u:"+qemuUser+":x", "DIR Merge")
		}
		g.run("port add "+words, 0)
		g.run("port remove "+name, 0)
		g.run("reload", 0)
		g.wantAdmitted(name+".sock", true)
	}
}

// The port m1 has a relative path, a fixed address and no MAC address, none of which the status shows.
func TestSavedPortIsGivenToLibvirt(t *testing.T) {
	g := startGuestGateway(t)
	g.addForLibvirt(qemuUser, "m1", "sheaf port add --save --libvirt m1")
	g.wantAdmitted("s/m1", false)
	g.addForLibvirt(qemuUser, "--save m1")
	g.run("reload", 0)
	g.wantAdmitted("s/m1", true)
	if got := g.addForLibvirt("61002", "m1", "admits QEMU's user, "+qemuUser); strings.Contains(got, "--save") {
		t.Errorf("got:\n%s", got)
	}
}

// The key is saved only if it has an effect.
func TestLibvirtPortWithoutUser(t *testing.T) {
	g := startGuestGateway(t)
	g.addForLibvirt(strconv.Itoa(os.Geteuid()), "a --save")
	g.addForLibvirt(strconv.Itoa(os.Geteuid()), "b --save --dial", "mode='server'")
	g.addForLibvirt("absent-user", "c --save", `this host has no user "absent-user"`)
	g.addForLibvirt(qemuUser, "d vhost-user:DIR/s/d --save --dial", "mode='server'", "without --dial")
	g.addForLibvirt(qemuUser, "b --save --dial", "mode='server'", "add it again without --dial")
	if text := clitest.ReadText(t, g.config); strings.Contains(text, "user =") {
		t.Errorf("got:\n%s", text)
	}
}
