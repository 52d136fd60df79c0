//go:build linux

package vm

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// libvirtSetUp keeps libvirt away from the machine's control groups and security modules. QEMU still runs as libvirt's user.
const libvirtSetUp = `umount -l /sys/fs/cgroup; rm -rf /etc/libvirt/qemu/*
printf 'cgroup_controllers = []\nnamespaces = []\nsecurity_driver = "none"\nstdio_handler = "file"\n' >>/etc/libvirt/qemu.conf
printf 'auth_unix_rw = "none"\nauth_unix_ro = "none"\n' >>/etc/libvirt/libvirtd.conf`

const (
	// domainFormat has room for a second CPU, for the reason that guestCPUs gives.
	domainFormat = `<domain type='qemu'><name>domain-1</name><memory unit='MiB'>512</memory><vcpu current='1'>2</vcpu>
<os><type arch='x86_64'>hvm</type><kernel>/run/guest/kernel</kernel><initrd>/run/guest/initrd</initrd><cmdline>console=ttyS0 quiet no_timer_check</cmdline></os>
%s</domain>`
	consoleDevices = `<serial type='pipe'><source path='/run/guest/console'/></serial><controller type='usb' model='none'/><memballoon model='none'/></devices>`
)

var domainElements = regexp.MustCompile(`(?ms)^<memoryBacking>.*>$`)

// TestGuestUnderLibvirt uses a gateway that runs as root, and whose umask closes the directory of its sockets.
// No other test may use its port's name, because doctor finds a hypervisor by its socket's path, and sees every test's processes.
func TestGuestUnderLibvirt(t *testing.T) {
	lab.Parallel(t)
	l := newPageLab(t)
	l.RequireProgram("libvirtd", "libvirt-daemon-system")
	l.RequireProgram("virsh", "libvirt-clients")
	l.follow(l.hub, l.nextBlock("the hub"))
	l.follow(l.site, l.nextBlock("the site"))
	restart := func() {
		l.site.StopGateway()
		l.site.StartGateway("rm -rf /run/sheaf && umask 077 && exec sheaf up") // A reboot would remove that directory.
	}
	restart()
	elements := domainElements.FindString(l.site.Sh("sheaf port add domain-1 --save --libvirt --dial"))
	l.guests = append(l.guests, l.startDomain(elements))
	const echo = `mosquitto_rr -h 10.2.0.10 -t hello -e hello -m "through the tunnel"`
	l.wantEcho(echo)
	restart()
	l.wantEcho(echo)
	l.site.WantOutput("setpriv --reuid nobody --regid nogroup --clear-groups test -w /run/sheaf/domain-1.sock", "exit 1")

	l.site.Sh("sed -i '/^user = /d' /etc/sheaf/sheaf.toml")
	restart()
	const fix = "sheaf port add --save --libvirt domain-1"
	l.site.WantOutput("sheaf doctor", "the hypervisor is running as process.*has no permission.*"+fix)
	l.site.Sh(fix)
	l.wantEcho(echo)
}

// startDomain starts libvirt, and boots a guest whose domain has the printed elements.
func (l *pageLab) startDomain(elements string) *stockGuest {
	h := l.site
	h.Sh(libvirtSetUp)
	daemon := h.Start("exec libvirtd")
	h.AwaitOutput("virsh list", "Name")
	i := stockImage(l.Lab)
	domain := filepath.Join(l.Dir, "domain.xml")
	l.OrFatal(os.WriteFile(domain, fmt.Appendf(nil, domainFormat, strings.Replace(elements, "</devices>", consoleDevices, 1)), 0o644))
	h.Sh(fmt.Sprintf("install -D -m 644 %s /run/guest/kernel && install -m 644 %s /run/guest/initrd && mkfifo -m 666 /run/guest/console.{in,out}", i.kernel, i.initramfs))

	g := &stockGuest{lab: l.Lab}
	g.Process = h.Start("exec cat <>/run/guest/console.out") // As its own writer, cat sees no end when libvirt closes the pipe.
	var err error
	g.keyboard, err = os.OpenFile(fmt.Sprintf("/proc/%d/root/run/guest/console.in", l.site.Gateway.Cmd.Process.Pid), os.O_RDWR, 0)
	l.OrFatal(err)
	l.T.Cleanup(func() { g.keyboard.Close() })
	h.Sh("virsh create --validate " + domain)
	l.T.Cleanup(func() {
		h.Sh("virsh destroy domain-1")
		h.Finish(daemon, true)
	})
	g.AwaitOutputCount("has booted", 1, bootLimit)
	return g
}
