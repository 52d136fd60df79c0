package hypervisor

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/base/usertext"
)

// A QEMU is a release of QEMU. The zero value stands for an unknown one, which is taken to be recent.
type QEMU struct{ major, minor int }

const (
	// versionTimeout ends the wait for a program that hangs.
	versionTimeout = 20 * time.Second
	// passtHelper is where the manual tells the user to install tools/passt.
	passtHelper = "/usr/lib/sheaf/passt"
)

// FindQEMU returns the release that is installed. No option to reconnect works in all releases.
func FindQEMU(ctx context.Context) QEMU {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	for _, program := range []string{
		"qemu-system-x86_64", "qemu-system-aarch64", "qemu-system-arm", "qemu-kvm", "/usr/libexec/qemu-kvm",
	} {
		if out, err := exec.CommandContext(ctx, program, "--version").Output(); err == nil {
			return parseVersion(string(out))
		}
	}
	return QEMU{}
}

func parseVersion(text string) (q QEMU) {
	if _, err := fmt.Sscanf(text, "QEMU emulator version %d.%d", &q.major, &q.minor); err != nil {
		return QEMU{}
	}
	return q
}

func (q QEMU) isBefore(major, minor int) bool {
	return q != QEMU{} && (q.major < major || (q.major == major && q.minor < minor))
}

// needsNoVectors reports whether a vhost-user NIC must do without MSI-X, which crashes 7.2 without KVM.
// The first release that is known to work is 10.0.
func (q QEMU) needsNoVectors() bool { return q.isBefore(10, 0) }

// Arguments returns QEMU's arguments for a port, as one line for a shell. A port for a NIC must have a MAC address.
func (q QEMU) Arguments(p *config.VMPort) Settings {
	id := "sheaf-" + p.Name                         // An ID must begin with a letter.
	path := strings.ReplaceAll(p.Path(), ",", ",,") // A single comma would end the value.
	device := fmt.Sprintf("virtio-net-pci,netdev=%s,mac=%s", id, p.HardwareAddr())
	vhostUser := []string{
		"-object", "memory-backend-memfd,id=ram,share=on,size=512M",
		"-machine", "memory-backend=ram",
		"-chardev", "socket,id=" + id + ",path=" + path + q.socketOptions(p),
	}
	var args []string
	switch p.Kind() {
	case config.KindVhostUser:
		args = append(vhostUser, "-netdev", "vhost-user,id="+id+",chardev="+id)
		if q.needsNoVectors() {
			device += ",vectors=0"
		}
	case config.KindVsock:
		args = vhostUser
		device = "vhost-user-vsock-pci,chardev=" + id
	case config.KindStream:
		args = []string{"-netdev", "stream,id=" + id + ",addr.type=unix,addr.path=" + path + q.socketOptions(p)}
	case config.KindDgram:
		args = []string{
			"-netdev",
			"dgram,id=" + id + ",local.type=unix,local.path=" + path + ".guest,remote.type=unix,remote.path=" + path,
		}
	case config.KindPasst:
		args = []string{"-netdev", "passt,id=" + id + ",path=" + passtHelper + ",param=--port,param=" + path}
	}
	args = append(args, "-device", device)
	for i := range args {
		args[i] = usertext.ShellQuote(args[i])
	}
	return Settings{Text: strings.Join(args, " "), Notes: q.notes(p)}
}

// socketOptions returns the options that let a connection be made again after the gateway has restarted.
func (q QEMU) socketOptions(p *config.VMPort) string {
	switch {
	case p.Dial && p.Kind() == config.KindVhostUser:
		return ",server=on,wait=off"
	case p.Dial:
		return ",server=on"
	case q.cannotReconnect(p):
		return ""
	case q.isBefore(9, 2):
		return ",reconnect=1"
	}
	return ",reconnect-ms=1000"
}

func (q QEMU) cannotReconnect(p *config.VMPort) bool {
	return p.Kind() == config.KindVsock || (p.Kind() == config.KindStream && !p.Dial && q.isBefore(8, 0))
}

func (q QEMU) notes(p *config.VMPort) (notes []string) {
	switch p.Kind() {
	case config.KindVhostUser, config.KindVsock:
		notes = append(notes, "Change size=512M to the guest's memory, which must match any -m.")
	case config.KindPasst:
		notes = append(notes, `This port needs QEMU 10.1 or later, and the helper of "make passt" at `+passtHelper+".")
	}
	if q.cannotReconnect(p) {
		notes = append(notes, "QEMU cannot reconnect this port, so restart QEMU whenever the gateway restarts.")
	}
	if q == (QEMU{}) {
		return append(notes, "QEMU was not found on this host. Start QEMU 10.0 or later with these arguments:")
	}
	return append(notes, fmt.Sprintf("Start QEMU %d.%d with these arguments:", q.major, q.minor))
}
