//go:build linux

package vm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// A newerEmulator describes how to run a QEMU that is unpacked but not installed.
type newerEmulator struct {
	program []string // with its first arguments
	env     []string
}

// newerQEMU returns QEMU 8 or later. If the installed one is older, it unpacks the one from Debian's
// backports.
func newerQEMU(t *testing.T, dir string) newerEmulator {
	t.Helper()
	out, err := exec.Command(emulator(), "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	var major int
	if _, err := fmt.Sscanf(string(out), "QEMU emulator version %d.", &major); err != nil {
		t.Fatalf("reading QEMU's version from %q: %v", out, err)
	}
	if major >= 8 {
		return newerEmulator{program: []string{emulator()}}
	}
	root := filepath.Join(dir, "qemu")
	script := `
set -e
mkdir -p "$1/lists/partial" "$1/cache/archives/partial" "$1/root"
cd "$1"
. /etc/os-release
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian $VERSION_CODENAME-backports main" >sources.list
apt() { apt-get -q -o Acquire::Retries=3 -o APT::Sandbox::User=root -o Dir::Etc::sourcelist="$1/sources.list" -o Dir::Etc::sourceparts=/dev/null -o Dir::State::lists="$1/lists" -o Dir::Cache="$1/cache" "$2" $3; }
apt "$1" update
apt "$1" download "qemu-system-x86 qemu-system-common qemu-system-data seabios"
for d in *.deb; do dpkg -x "$d" root; done
`
	if _, err := lab.Download(exec.Command("sh", "-c", script, "sh", root)); err != nil {
		t.Skipf("QEMU of Debian's backports is not to be had, and the one that is installed is %d: %v", major, err)
	}
	share := filepath.Join(root, "root/usr/share")
	modules, _ := filepath.Glob(filepath.Join(root, "root/usr/lib/*/qemu"))
	return newerEmulator{
		program: []string{filepath.Join(root, "root/usr/bin/qemu-system-x86_64"), "-L", filepath.Join(share, "qemu"), "-L", filepath.Join(share, "seabios")},
		env:     []string{"QEMU_MODULE_DIR=" + strings.Join(modules, ":")},
	}
}

// With QEMU 8 or later, a vhost-user NIC works with MSI-X (without vectors=0) even under emulation, and a
// stream backend reconnects to a listening gateway.
func TestNewerQEMU(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	q := newerQEMU(t, l.Dir)
	at := guestID{1, 1}
	text := strings.Replace(guestTables(l, 1, 1, ""), "dial = true", "dial = false", 1)
	gateways := l.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{l.Clients(): text}})
	withoutRoot(l, gateways[0])
	l.StartAll(gateways...)
	m := machine{name: "newer", nics: guestNICs(l, at), emulator: q}
	for i := range m.nics {
		m.nics[i].msix = true
	}
	m.nics[1].dial, m.nics[1].again = false, true
	g := boot(l.Clients().Router, m)
	for round := range 2 {
		if round > 0 {
			gateways[0].Kill()
			gateways[0].Start()
			l.WaitUp(gateways...)
		}
		for _, k := range portKinds {
			lab.Eventually(t, lab.HangGuard, func() string {
				return lab.MissingUnless(k.name == "dgram" || portStatus(l, gateways[0], at.port(k)).Link.Up, k.name+" is not up")
			})
			g.ask("net", at.net(k), nil)
			var p order.Pinged
			g.ask("ping", order.Ping{To: at.routers(k)[0], Count: 200, Every: 5 * time.Millisecond, Wait: 5 * time.Second}, &p)
			t.Logf("round %d: %s: %+v", round, k.name, p)
			if p.Got < 190 { // The first pings may be lost during neighbour discovery.
				t.Errorf("round %d: %s: %d of %d echoes", round, k.name, p.Got, p.Sent)
			}
		}
	}
	if b, err := os.ReadFile(g.console); err != nil || strings.Contains(string(b), "panic") {
		t.Errorf("reading the guest's console gives the error %v, want no error and no panic in:\n%s", err, b)
	}
}
