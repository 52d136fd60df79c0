package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/privilege"
	"sheaf/tunnel"
)

// transports returns the configured transports, or the default ones.
func (d *doctor) transports() []tunnel.Carrier {
	all, _ := config.Transports(d.cfg) // The configuration is valid.
	if len(all) == 0 {
		return tunnel.DefaultCarriers
	}
	return all
}

func (d *doctor) hasQUIC() bool { return slices.Contains(d.transports(), tunnel.QUIC) }

func (d *doctor) hasTCP() bool {
	return slices.ContainsFunc(d.transports(), func(c tunnel.Carrier) bool { return c != tunnel.QUIC })
}

// udpBuffer is how many bytes quic-go asks the kernel to hold for its socket.
const udpBuffer = 7 << 20

// checkBuffers checks whether QUIC gets the socket buffers that it asks for.
func (d *doctor) checkBuffers() {
	if !d.hasQUIC() {
		return
	}
	if d.cfg.TUN != nil && d.host.capable(privilege.CapNetAdmin) { // Only TUN mode keeps the capability.
		d.ok(subjectBuffers, "CAP_NET_ADMIN overrides the system limits")
		return
	}
	var small, settings []string
	for _, name := range []string{"net.core.rmem_max", "net.core.wmem_max"} {
		if n := d.host.sysctlNumber(name); n >= 0 && n < udpBuffer {
			small = append(small, fmt.Sprintf("%s is %s", name, display.Size(float64(n))))
			settings = append(settings, fmt.Sprintf("%s=%d", name, udpBuffer))
		}
	}
	if len(small) > 0 {
		command := "sysctl -w " + strings.Join(settings, " ")
		fix := d.asRoot(command)
		if d.shell.Sudo == advice.SudoNeedless {
			fix = "ask this host's administrator to run: " + command
		}
		d.warn(subjectBuffers, plain(fix), "%s, less than the %s that QUIC asks for; bursts may be lost on a fast link",
			strings.Join(small, " and "), display.Size(udpBuffer))
		return
	}
	d.ok(subjectBuffers, "large enough")
}

// checkListen checks whether the ports are free.
func (d *doctor) checkListen() {
	if d.isRunning() {
		return
	}
	if at := d.cfg.Listen; at != "" {
		if d.canListen(subjectListen, at, d.hasTCP(), d.hasQUIC()) {
			d.ok(subjectListen, "%s is free", at)
		}
	}
	if at := d.cfg.PageAddress(); at != "" && d.canListen(subjectHTTP, at, true, false) {
		d.ok(subjectHTTP, "%s is free", at)
	}
	if at := d.cfg.Metrics; at != "" && d.canListen(subjectMetrics, at, true, false) {
		d.ok(subjectMetrics, "%s is free", at)
	}
}

// canListen reports whether an address can be bound, and records a failure if it cannot.
func (d *doctor) canListen(about subject, address string, tcp, udp bool) bool {
	var err error
	if tcp {
		var l net.Listener
		if l, err = net.Listen("tcp", address); err == nil {
			l.Close()
		}
	}
	if udp && err == nil {
		var l net.PacketConn
		if l, err = net.ListenPacket("udp", address); err == nil {
			l.Close()
		}
	}
	// The label is the key in the configuration.
	key := about.label
	port := cli.PortOf(address)
	switch {
	case err == nil:
		return true
	case errors.Is(err, system.EADDRINUSE) && d.contact == contactOff:
		d.skip(about, "%s is in use, perhaps by this gateway, which doctor cannot ask", address)
	case errors.Is(err, system.EADDRINUSE):
		d.fail(about,
			fixf("set %s to another port, or stop the program that this shows: %s", key, machine.FindListenerCommand(port)),
			"another program, perhaps another sheaf, listens on %s", address)
	case errors.Is(err, system.EADDRNOTAVAIL):
		d.fail(about, fixf("set %s to :%s for all addresses, or to an address that %q lists",
			key, port, machine.AddressesCommand()),
			"%s: this host has no such address", address)
	case errors.Is(err, fs.ErrPermission):
		d.fail(about, fixf("run as root, or set %s to port 1024 or higher", key),
			"this user has no permission to listen on %s", address)
	default:
		d.fail(about, fixf("set %s to HOST:PORT or :PORT", key), "%s: %v", address, err)
	}
	return false
}

// dialTimeout is how long a server on the local network has to accept a connection.
const dialTimeout = 2 * time.Second

// checkUserspace checks the listeners of [[forward]] and the servers of [terminate].
func (d *doctor) checkUserspace(ctx context.Context) {
	if s := d.running; s != nil && s.Stack != nil && s.Stack.ForwardFault != "" {
		d.fail(subjectForward,
			plain("make that address available, or change from in [[forward]]; the gateway keeps trying"),
			"%s", s.Stack.ForwardFault)
	}
	for _, f := range d.cfg.Forward {
		network, address, _ := strings.Cut(f.From, ":")
		switch {
		case d.isRunning():
		case network == "tcp":
			if d.canListen(subjectForward, address, true, false) {
				d.ok(subjectForward, "%s is free", f.From)
			}
		case network == "unix":
			if err := writable(filepath.Dir(address)); err != nil {
				d.fail(subjectForward, plain("use a path in a writable directory"), "%s: %v", f.From, err)
			} else {
				d.ok(subjectForward, "%s can be created", f.From)
			}
		case network == "vsock": // Only guests can connect, so there is nothing to test.
			d.ok(subjectForward, "%s is for guests", f.From)
		default:
			d.fail(subjectForward, plain(`set from = "tcp:HOST:PORT", "unix:PATH" or "vsock:PORT"`),
				"from = %q", f.From)
		}
	}
	if d.cfg.Terminate == nil {
		return
	}
	for _, to := range slices.Compact(slices.Sorted(maps.Values(d.cfg.Terminate.Map))) {
		if strings.HasPrefix(to, "vsock:") { // Only the gateway can reach guests.
			continue
		}
		if d.reportLocalOnly(ctx, subjectTerminate, localnet.TerminateTable, to) {
			continue
		}
		dialer := net.Dialer{Timeout: dialTimeout}
		c, err := dialer.DialContext(ctx, "tcp", to)
		if err != nil {
			d.warn(subjectTerminate, plain("start the server, or correct map in [terminate]"),
				"cannot connect to server %s: %v", to, err)
			continue
		}
		c.Close()
		d.ok(subjectTerminate, "server %s accepts connections", to)
	}
}
