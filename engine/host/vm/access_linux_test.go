//go:build !slim

package vm

import (
	"os"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/base/acl"
)

const hypervisorUID, hypervisorUser = 61001, "61001"

func (h *hypervisor) admits(t *testing.T, name string, uid int) bool {
	t.Helper()
	o, err := acl.FindObstacles(h.socket(name), acl.User{UID: uid})
	if err != nil {
		t.Fatal(err)
	}
	return !o.Socket
}

func TestEachNewSocketAdmitsThePortsUser(t *testing.T) {
	h := startHypervisor(t)
	for _, kind := range []string{config.KindVhostUser, config.KindStream, config.KindDgram, config.KindPasst} {
		p := config.VMPort{Name: "m2", At: kind + ":" + h.socket("m2"), User: hypervisorUser}
		if err := h.Reload([]config.VMPort{p}); err != nil {
			t.Fatal(err)
		}
		if !h.admits(t, "m2", hypervisorUID) || h.admits(t, "m2", hypervisorUID+1) {
			t.Errorf("%s: the socket does not admit exactly its user", kind)
		}
	}
	if info, err := os.Stat(h.sockets); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("a directory that is not the gateway's own was opened: %v, %v", info.Mode(), err)
	}
	if err := h.Reload([]config.VMPort{{Name: "m2", At: "passt:" + h.socket("m2")}}); err != nil || h.admits(t, "m2", hypervisorUID) {
		t.Errorf("a user that was removed keeps its access: %v", err)
	}
}

func TestOpenPortGetsItsUser(t *testing.T) {
	h := startHypervisor(t)
	before := h.ports.byName["m1"].backend
	if err := h.AddPort(config.VMPort{Name: "m3", At: h.at("m3"), Dial: true}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		port config.VMPort
		want string
	}{
		{config.VMPort{Name: "m1", User: "absent-user"}, `this host has no user "absent-user"`},
		{config.VMPort{Name: "m1", User: hypervisorUser}, ""},
		{config.VMPort{Name: "m1", User: hypervisorUser}, ""},
		{config.VMPort{Name: "m1", At: h.at("m1"), Address: prefixes("10.1.0.11/32")}, ""},
		{config.VMPort{Name: "m1", User: "root"}, "already has the user " + hypervisorUser},
		{config.VMPort{Name: "m2", User: hypervisorUser}, "does not exist"},
		{config.VMPort{Name: "m3", User: hypervisorUser}, "dials its hypervisor"},
	} {
		if err := h.AddPort(c.port); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.port, err, c.want)
		}
	}
	if !h.admits(t, "m1", hypervisorUID) || h.Status().Ports[0].User != hypervisorUser || h.ports.byName["m1"].backend != before {
		t.Errorf("the port has not got its user in place: %+v", h.Status().Ports[0])
	}
}

// A user can disappear with its hypervisor's package, and that must not stop the gateway.
func TestUnknownUserIsOnlyLogged(t *testing.T) {
	h := startHypervisor(t)
	err := h.Reload([]config.VMPort{{Name: "m2", At: h.at("m2"), User: "absent-user"}})
	if err != nil || !h.has("m2") || !strings.Contains(h.log.String(), "this host has no user") {
		t.Errorf("got %v, and the log:\n%s", err, h.log.String())
	}
}
