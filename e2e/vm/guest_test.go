//go:build linux

package vm

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// A nic describes a virtual machine's network interface and its backend.
type nic struct {
	kind string // kind is a gateway port type, or QEMU's "tap" or "user".
	path string // path is the socket's path or the TAP interface's name.
	mac  string
	dial bool // dial makes QEMU listen and the gateway connect.

	// These options need a QEMU newer than 7.2.
	msix  bool // msix enables MSI-X, which crashes QEMU 7.2 with vhost-user under emulation.
	again bool // again makes a stream backend reconnect after a gateway restart.
}

// These are the default addresses of QEMU's user-mode network.
var (
	userRouter  = netip.MustParseAddr("10.0.2.2") // the host
	userAddress = netip.MustParseAddr("10.0.2.15")
)

// A machine is the configuration of a guest.
type machine struct {
	name   string
	nics   []nic
	broker bool     // broker includes mosquitto in the image.
	args   []string // args holds extra QEMU arguments.

	emulator newerEmulator // emulator overrides the installed QEMU.
}

// A guest is a running virtual machine, which the test controls over its second serial port.
type guest struct {
	*lab.Process
	machine
	node    *lab.Node
	stdin   io.WriteCloser
	console string // console is the path of the kernel's console log.

	boots  chan order.Booted // boots receives one value per boot.
	booted order.Booted      // booted is the last value that awaitBoot received.

	mu      sync.Mutex
	next    int
	waiting map[int]chan order.Line
}

// emulator returns the QEMU program, which E2E_QEMU can override.
func emulator() string {
	if path := os.Getenv("E2E_QEMU"); path != "" {
		return path
	}
	return "qemu-system-x86_64"
}

// guestCPUs gives a guest one CPU, and room for a second. Without that room, QEMU 7.2 leaves the guest's memory barriers
// out of the emulated code. The guest can then read a stale index from a vhost-user ring, and never notifies the gateway again.
const guestCPUs = "1,maxcpus=2"

// bootLimit is the boot timeout. A boot takes 3 s on an idle machine, and far longer on a shared core.
const bootLimit = 120 * time.Second

// boot starts a guest on a node and waits until it answers.
func boot(n *lab.Node, m machine) *guest {
	n.Lab.T.Helper()
	g := powerOn(n, m)
	g.awaitBoot()
	return g
}

// powerOn is boot without the wait.
func powerOn(n *lab.Node, m machine) *guest {
	t := n.Lab.T
	t.Helper()
	program := m.emulator.program
	if program == nil {
		program = []string{emulator()}
	}
	if _, err := exec.LookPath(program[0]); err != nil {
		t.Fatalf("end to end: %v; the Debian package is qemu-system-x86", err)
	}
	g := &guest{machine: m, node: n, boots: make(chan order.Booted, 16), waiting: map[int]chan order.Line{}}
	g.console = filepath.Join(n.Lab.Dir, m.name+".console")
	args := slices.Concat([]string{"-c", `umask 0; exec "$@"`, "sh"}, program, m.arguments(guestImage(t), g.console))
	cmd := n.Command("sh", args...) // An unprivileged gateway must be able to connect to QEMU's sockets.
	cmd.Env = append(os.Environ(), m.emulator.env...)
	out, w := io.Pipe()
	cmd.Stdout = w
	var err error
	if g.stdin, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	g.Process = lab.Launch(t, "guest "+m.name, cmd)
	t.Cleanup(func() {
		if b, err := os.ReadFile(g.console); t.Failed() && err == nil {
			t.Logf("---- console of %s ----\n%s", m.name, lab.Tail(string(b), 30))
		}
	})
	go func() {
		<-g.Done
		w.Close()
	}()
	go g.listen(out)
	return g
}

// arguments returns QEMU's command line. It selects KVM if E2E_KVM is 1.
//
// vhost-user requires shared guest memory, and the kernel needs more than 64 MB. Without RDRAND, the guest
// would wait a minute for entropy. The first serial port is the console, and the second carries the test's
// requests. The kernel's timer check is disabled because it fails under load.
func (m machine) arguments(i image, console string) []string {
	accel, cpu, memory, initramfs := "tcg,tb-size=32", "qemu64,+rdrand", "96M", i.initramfs
	if os.Getenv("E2E_KVM") == "1" { // inside a virtual machine /dev/kvm may open, and then fail to run a kernel
		accel, cpu = "kvm", "host"
	}
	if m.broker {
		memory, initramfs = "160M", i.broker
	}
	args := []string{
		"-M", "q35,memory-backend=ram", "-accel", accel, "-cpu", cpu, "-smp", guestCPUs, "-m", memory,
		"-object", "memory-backend-memfd,id=ram,share=on,size=" + memory,
		"-nodefaults", "-no-user-config", "-display", "none",
		"-kernel", i.kernel, "-initrd", initramfs,
		"-append", "console=ttyS0 quiet panic=-1 no_timer_check",
		"-serial", "file:" + console,
		"-chardev", "stdio,id=orders,signal=off", "-serial", "chardev:orders",
	}
	for n, c := range m.nics {
		args = append(args, c.arguments(n)...)
	}
	return append(args, m.args...)
}

// arguments returns the QEMU arguments for a NIC. If the gateway dials, QEMU is the stream's server, because
// QEMU 7.2 does not reconnect as a client.
func (c nic) arguments(number int) []string {
	id := fmt.Sprintf("net%d", number)
	var args []string
	switch c.kind {
	case "vhost-user":
		way := ",reconnect=1"
		if c.dial {
			way = ",server=on,wait=off"
		}
		args = []string{"-chardev", "socket,id=char" + id + ",path=" + c.path + way, "-netdev", "vhost-user,id=" + id + ",chardev=char" + id}
	case "stream":
		server := "off"
		if c.dial {
			server = "on"
		}
		if c.again {
			server += ",reconnect-ms=200"
		}
		args = []string{"-netdev", "stream,id=" + id + ",server=" + server + ",addr.type=unix,addr.path=" + c.path}
	case "dgram":
		args = []string{"-netdev", "dgram,id=" + id + ",local.type=unix,local.path=" + c.path + ".guest,remote.type=unix,remote.path=" + c.path}
	case "tap":
		args = []string{"-netdev", "tap,id=" + id + ",ifname=" + c.path + ",script=no,downscript=no,vnet_hdr=off"}
	case "user":
		args = []string{"-netdev", "user,id=" + id}
	}
	device := "virtio-net-pci,netdev=" + id + ",mac=" + c.mac + ",romfile="
	if !c.msix {
		device += ",vectors=0"
	}
	return append(args, "-device", device)
}

// listen dispatches the guest's responses until the guest exits.
func (g *guest) listen(out io.Reader) {
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var l order.Line
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			fmt.Fprintf(&g.Log, "not an answer: %q: %v\n", lines.Bytes(), err)
			continue
		}
		if l.ID == 0 {
			var b order.Booted
			_ = json.Unmarshal(l.Result, &b)
			g.forget("the guest has rebooted")
			g.boots <- b
			continue
		}
		g.mu.Lock()
		c := g.waiting[l.ID]
		delete(g.waiting, l.ID)
		g.mu.Unlock()
		if c != nil {
			c <- l
		}
	}
	g.forget("the guest has ended")
	close(g.boots)
}

// forget fails all pending requests.
func (g *guest) forget(why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, c := range g.waiting {
		c <- order.Line{Error: why}
		delete(g.waiting, id)
	}
}

// awaitBoot waits for the first answer after a boot.
func (g *guest) awaitBoot() {
	g.T.Helper()
	select {
	case b, ok := <-g.boots:
		if !ok {
			g.T.Fatalf("%s ended before it had booted: %v\n%s", g.machine.name, g.Err, g.Log.String())
		}
		g.booted = b
	case <-time.After(bootLimit):
		g.T.Fatalf("%s has not booted after %v", g.machine.name, bootLimit)
	}
}

// askLimit is the timeout of a request to the guest.
const askLimit = 120 * time.Second

// try sends a request to the guest and decodes the response into result.
func (g *guest) try(do string, with, result any) error {
	b, err := json.Marshal(with)
	if err != nil {
		return err
	}
	answer := make(chan order.Line, 1)
	g.mu.Lock()
	g.next++
	line, _ := json.Marshal(order.Line{ID: g.next, Do: do, With: b})
	g.waiting[g.next] = answer
	_, err = g.stdin.Write(append(line, '\n'))
	g.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s: %s: %w", g.machine.name, do, err)
	}
	select {
	case l := <-answer:
		if l.Error != "" {
			return fmt.Errorf("%s: %s: %s", g.machine.name, do, l.Error)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(l.Result, result)
	case <-time.After(askLimit):
		return fmt.Errorf("%s: %s: no answer in %v", g.machine.name, do, askLimit)
	}
}

// ask is like try, but fails the test on an error.
func (g *guest) ask(do string, with, result any) {
	g.T.Helper()
	if err := g.try(do, with, result); err != nil {
		g.T.Fatal(err)
	}
}

// TestGuest checks the VM fixture itself. The kernel boots and runs the guest program, also after a reset,
// and the NIC works on QEMU's user-mode network.
func TestGuest(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	begin := time.Now()
	guestImage(t)
	t.Logf("the image took %v", time.Since(begin).Round(time.Millisecond))
	const mac = "52:54:00:00:01:01"
	begin = time.Now()
	g := boot(l.Clients().Router, machine{name: "alone", nics: []nic{{kind: "user", mac: mac}}})
	for boot := range 2 {
		if boot > 0 {
			begin = time.Now()
			if err := g.try("reboot", struct{}{}, nil); err == nil || !strings.Contains(err.Error(), "has rebooted") {
				t.Errorf("reboot: %v", err)
			}
			g.awaitBoot()
		}
		t.Logf("booted after %v, %v of its clock; QEMU took %v of a processor, %d MB", time.Since(begin).Round(time.Millisecond), g.booted.Uptime.Round(time.Millisecond), g.CPUTime(), g.Memory()>>20)
		if g.booted.NICs[mac] == "" {
			t.Fatalf("the NIC is not there: %v", g.booted.NICs)
		}
		var up order.Up
		g.ask("net", order.Net{MAC: mac, DHCP: true}, &up)
		if len(up.Addresses) != 1 || up.Addresses[0].Addr() != userAddress {
			t.Errorf("DHCP gave %+v", up)
		}
		var p order.Pinged
		g.ask("ping", order.Ping{To: userRouter, Count: 10, Every: 10 * time.Millisecond, Wait: 5 * time.Second}, &p)
		t.Logf("%+v", p)
		if p.Got != 10 {
			t.Errorf("%d of 10 echoes", p.Got)
		}
		if err := g.try("dial", order.Dial{To: netip.AddrPortFrom(userRouter, 9), Wait: time.Second}, nil); err == nil {
			t.Error("a dial to where nobody listens succeeded")
		}
	}
}
