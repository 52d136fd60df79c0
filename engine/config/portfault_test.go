//go:build unix

package config

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// A gateway lists its needs after it has opened its control socket, but before it answers there.
func TestPortsAreListedWithoutAskingTheGateway(t *testing.T) {
	t.Chdir(t.TempDir()) // A socket's path must be short.
	text := "key = 'key'\nlisten = ':4747'\npeers_dir = 'peers'\n[vm]\naddress = '10.1.0.1/24'\ndirectory = '.'\n"
	for n := range 3 {
		text += fmt.Sprintf("[[vm.port]]\nname = 'm%d'\nat = 'stream:/tmp/sheaf-test-m%[1]d.sock'\n", n)
	}
	for name, text := range map[string]string{"c": text, "key": "", "m3.toml": "at = 'stream:/absent/m3.sock'"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := Load("c")
	if err != nil {
		t.Fatal(err)
	}
	control, err := net.ListenUnix("unix", &net.UnixAddr{Name: "c.sock"})
	if err != nil {
		t.Fatal(err)
	}
	defer control.Close()

	if !slices.ContainsFunc(cfg.Needs("c"), func(n Need) bool { return n.Path == "/absent" }) {
		t.Error("the needs lack the directory of a port's socket")
	}
	if ports, faults := InspectPorts(cfg); len(ports) != 4 || len(faults) != 1 {
		t.Errorf("got the ports %v and the faults %v", ports, faults)
	}
	if hasCaller(t, control) {
		t.Error("listing the ports has connected to the control socket")
	}
	if path := ControlPath(cfg); filepath.Base(path) != "c.sock" || !hasCaller(t, control) {
		t.Errorf("the test does not listen at the control socket, which is %s", path)
	}
}

// hasCaller reports whether a connection waits at a listener, and closes that connection.
func hasCaller(t *testing.T, l *net.UnixListener) (found bool) {
	raw, err := l.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			conn, _, err := syscall.Accept(int(fd)) // The listener does not block.
			found = err == nil
			if found {
				syscall.Close(conn)
			}
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestUnknownUserIsTolerated(t *testing.T) {
	dir := t.TempDir()
	_, faults := InspectPorts(&Config{VM: &VM{Ports: []VMPort{
		{Name: "a", At: "stream:" + dir + "/a", User: "root"},
		{Name: "b", At: "stream:" + dir + "/b", User: "absent-user"},
	}}})
	if len(faults) != 1 || faults[0].Port != "b" || !faults[0].Tolerated {
		t.Errorf("got %v", faults)
	}
}
