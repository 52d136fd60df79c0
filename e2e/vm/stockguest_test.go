//go:build linux

package vm

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// stockInit gets a lease, and then runs each line from the console.
const stockInit = `#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox --install -s /bin
export PATH=/bin
mount -t devtmpfs dev /dev
stty -echo -onlcr
for module in /modules/*; do insmod $module; done
ip link set lo up
ip link set eth0 up
udhcpc -i eth0 -s /etc/lease
echo has booted
while read -r line; do eval "$line" </dev/null; done
`

// leaseScript applies what udhcpc has been given.
const leaseScript = `#!/bin/sh
[ $1 = bound ] || exit 0
ip address add $ip/$mask dev $interface
ip route add default via $router
echo nameserver $dns >/etc/resolv.conf
`

// stockImage returns the guests' image with busybox as init, and with mosquitto's clients.
func stockImage(l *lab.Lab) image {
	l.RequireProgram("busybox", "busybox")
	i := guestImage(l.T)
	common, err := os.ReadFile(i.initramfs)
	a := &archive{}
	a.folders("bin", "etc")
	a.file("init", 0o755, []byte(stockInit)) // A later archive's file replaces an earlier one's.
	a.file("etc/lease", 0o755, []byte(leaseScript))
	l.OrFatal(err, a.programs("bin", "busybox", "mosquitto_sub", "mosquitto_rr"))
	i.initramfs = filepath.Join(l.Dir, "stock")
	l.OrFatal(os.WriteFile(i.initramfs, append(common, a.end()...), 0o644))
	return i
}

// A stockGuest runs none of sheaf's code. The log of its process is its console.
type stockGuest struct {
	*lab.Process
	lab      *lab.Lab
	keyboard *os.File
	monitor  string // monitor is the path of QEMU's QMP socket.
	commands int
}

// startStockGuest starts QEMU from a shell, with the pasted arguments for the guest's memory and NICs.
func startStockGuest(h *userhost.Host, i image, name, pasted string) *stockGuest {
	g := &stockGuest{lab: h.Lab, monitor: filepath.Join(h.Lab.Dir, name+".qmp")}
	input := filepath.Join(h.Lab.Dir, name+".input")
	h.Lab.OrFatal(syscall.Mkfifo(input, 0o600))
	var err error
	g.keyboard, err = os.OpenFile(input, os.O_RDWR, 0)
	h.Lab.OrFatal(err)
	h.Lab.T.Cleanup(func() { g.keyboard.Close() })
	g.Process = h.Start(fmt.Sprintf("exec %s -M q35 -accel tcg -cpu qemu64,+rdrand -smp %s -nodefaults -display none -no-reboot -serial stdio "+
		"-kernel %s -initrd %s -append 'console=ttyS0 quiet panic=-1 no_timer_check' -qmp unix:%s,server=on,wait=off %s <%s",
		emulator(), guestCPUs, i.kernel, i.initramfs, g.monitor, pasted, input))
	return g
}

// sh runs a line in the guest, which must succeed. It returns what the console has shown meanwhile.
func (g *stockGuest) sh(line string) string {
	g.T.Helper()
	g.commands++
	start := len(g.Log.String())
	end := fmt.Sprintf(" ends command %d.", g.commands)
	_, err := fmt.Fprintf(g.keyboard, "%s; echo status $?%s\n", line, end)
	g.lab.OrFatal(err)
	g.AwaitOutputCount(end, 1, askLimit)
	output := g.Log.String()[start:]
	if !strings.Contains(output, "status 0"+end) {
		g.T.Fatalf("in the guest: %s:\n%s", line, output)
	}
	return output
}

// control gives QEMU a command, and waits for the event that confirms it.
func (g *stockGuest) control(command, event string) {
	g.T.Helper()
	c, err := net.Dial("unix", g.monitor)
	g.lab.OrFatal(err)
	defer c.Close()
	_, err = fmt.Fprintf(c, `{"execute":"qmp_capabilities"}{"execute":%q}`, command)
	g.lab.OrFatal(err, c.SetDeadline(time.Now().Add(askLimit)))
	for lines := bufio.NewScanner(c); lines.Scan(); {
		if strings.Contains(lines.Text(), event) {
			return
		}
	}
	g.T.Fatalf("QEMU has not confirmed %s", command)
}
