//go:build linux

package e2e

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// Neither the tests nor their commands have a way to the host's network, also after a download.
func TestIsolation(t *testing.T) {
	lab.Require(t)
	host, err := lab.Download(exec.Command("readlink", "/proc/self/ns/net"))
	if err != nil {
		t.Fatal(err)
	}
	held, err := exec.Command("ls", "-l", "/proc/self/ns/net", "/proc/self/fd/").Output()
	if err != nil || strings.Contains(string(held), host) {
		t.Errorf("a command must neither run in nor inherit the host's namespace %s%s%v", host, held, err)
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		if isUp := i.Flags&net.FlagUp != 0; isUp != (i.Name == "lo") {
			t.Errorf("interface %s has the flags %v, but exactly lo should be up", i.Name, i.Flags)
		}
	}
}
