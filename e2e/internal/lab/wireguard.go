//go:build linux

package lab

import (
	"bufio"
	"crypto/ecdh"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// wireguardProgram builds wireguard-go, from the module whose package tun the tunnel uses,
// and returns its path in Go's cache.
var wireguardProgram = sync.OnceValues(func() (string, error) {
	out, err := Download(exec.Command("go", "tool", "-n", "wireguard"))
	return strings.TrimSpace(out), err
})

// StartWireGuard connects the first two sites with wireguard-go as a baseline, until the returned processes exit.
// The clients' end uses the 25 s keepalive that wg(8) recommends behind NAT.
func (l *Lab) StartWireGuard() []*Process {
	t := l.T
	t.Helper()
	program, err := wireguardProgram()
	if err != nil {
		t.Fatalf("go tool wireguard: %v", err)
	}
	sites := []*Site{l.Clients(), l.Broker()}
	var keys [2]*ecdh.PrivateKey
	for i := range keys {
		var err error
		if keys[i], err = ecdh.X25519().GenerateKey(rand.Reader); err != nil {
			t.Fatal(err)
		}
	}
	var processes []*Process
	var controls []string
	for i, s := range sites {
		device := fmt.Sprintf("wg%d-%d-%d", os.Getpid()%100000, l.id, i)
		control := "/var/run/wireguard/" + device + ".sock"
		p := Launch(t, "wireguard-go on "+s.Router.Name, s.Router.Command(program, "-f", device))
		processes = append(processes, p)
		controls = append(controls, control)
		t.Cleanup(func() { os.Remove(control) })
		Eventually(t, HangGuard, func() string {
			c, err := net.Dial("unix", control) // The file exists before the socket listens.
			if err != nil {
				return err.Error()
			}
			c.Close()
			return ""
		})
		o := sites[1-i]
		wireguardSet(t, control, fmt.Sprintf(
			"private_key=%x\nlisten_port=51820\npublic_key=%x\nendpoint=%s:51820\nallowed_ip=%s\nallowed_ip=%s\n",
			keys[i].Bytes(), keys[1-i].PublicKey().Bytes(), o.WAN4, o.Net4, o.Net6))
		s.Router.IP("link set "+device+" up", fmt.Sprintf("route add %s dev %s", o.Net4, device),
			fmt.Sprintf("route add %s dev %s", o.Net6, device))
	}
	wireguardSet(t, controls[0], fmt.Sprintf("public_key=%x\npersistent_keepalive_interval=25\n",
		keys[1].PublicKey().Bytes()))
	return processes
}

// wireguardSet gives a device its configuration, as
// https://www.wireguard.com/xplatform/ says.
func wireguardSet(t *testing.T, control, lines string) {
	t.Helper()
	c, err := net.Dial("unix", control)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := fmt.Fprintf(c, "set=1\n%s\n", lines); err != nil {
		t.Fatal(err)
	}
	answer, err := bufio.NewReader(c).ReadString('\n')
	if err != nil || strings.TrimSpace(answer) != "errno=0" {
		t.Fatalf("wireguard-go: %q, %v", answer, err)
	}
}
