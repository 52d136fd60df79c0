package port

import (
	"os"
	"testing"

	"sheaf/engine/config"
)

func TestPortDialsOnlyIfLibvirtCanListen(t *testing.T) {
	const qemuUser = "61001"
	service := os.Geteuid() + 1
	for _, c := range []struct {
		gateway  int
		qemu, at string
		want     bool
	}{
		{service, qemuUser, "/run/sheaf/a", false},
		{0, qemuUser, "/run/sheaf/a", false},
		{0, "root", "/run/sheaf/a", true},
		{service, "root", "/run/sheaf/a", false},
		{service, qemuUser, "/run/guests/a", true},
		{service, "", "/run/sheaf/a", true},
		{os.Geteuid(), qemuUser, "/run/sheaf/a", os.Geteuid() != 0},
	} {
		a := libvirtAccess{qemuUser: c.qemu, gatewayUID: c.gateway, gatewayDir: "/run/sheaf"}
		p := config.VMPort{At: "vhost-user:" + c.at, Dial: true}
		a.chooseDirection(&p)
		if p.Dial != c.want || len(a.notes) == 0 != c.want {
			t.Errorf("%+v: got %v and %q", c, p.Dial, a.notes)
		}
	}
}

func TestPortDialsInADirectoryThatTheOperatorHasOpened(t *testing.T) {
	a := libvirtAccess{qemuUser: "61001", gatewayDir: t.TempDir()}
	for mode, want := range map[os.FileMode]bool{0o755: false, 0o777: true} {
		if err := os.Chmod(a.gatewayDir, mode); err != nil {
			t.Fatal(err)
		}
		p := config.VMPort{At: "vhost-user:" + a.gatewayDir + "/a", Dial: true}
		a.chooseDirection(&p)
		if p.Dial != want {
			t.Errorf("with mode %v, dial is %v", mode, p.Dial)
		}
	}
}
