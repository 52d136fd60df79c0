package doctor

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// A host is what doctor looks at beyond the configuration. Tests give it a file
// system and a network of their own.
type host struct {
	root    string // before the paths of /dev and /proc
	network func() (*network, error)
	now     func() time.Time
	output  func(ctx context.Context, command string) (string, error) // of a program with its arguments
}

func localHost() *host { return &host{network: readNetwork, now: time.Now, output: commandOutput} }

// file returns where a file of the system is.
func (h *host) file(path string) string { return filepath.Join("/", h.root, path) }

// sysctl returns a kernel setting, such as net.ipv4.ip_forward, or "" where the
// kernel has none of that name. Dots in device names are written as slashes.
func (h *host) sysctl(name string) string {
	path := strings.Map(func(r rune) rune {
		switch r {
		case '.':
			return '/'
		case '/':
			return '.'
		}
		return r
	}, name)
	b, err := os.ReadFile(h.file("/proc/sys/" + path))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// sysctlNumber returns a kernel setting that is a number, or -1.
func (h *host) sysctlNumber(name string) int {
	n, err := strconv.Atoi(h.sysctl(name))
	if err != nil {
		return -1
	}
	return n
}

// capable tells whether this process has a capability (linux/capability.h).
func (h *host) capable(bit uint) bool {
	b, _ := os.ReadFile(h.file("/proc/self/status"))
	for line := range strings.Lines(string(b)) {
		if set, ok := strings.CutPrefix(line, "CapEff:"); ok {
			mask, err := strconv.ParseUint(strings.TrimSpace(set), 16, 64)
			return err == nil && mask&(1<<bit) != 0
		}
	}
	return false
}

// A network is what the kernel knows of devices, addresses and routes.
type network struct {
	interfaces []netInterface
	addresses  []netEntry
	routes     []netEntry
}

// A netInterface is a network device.
type netInterface struct {
	name     string
	mtu      int
	up       bool
	loopback bool
}

// A netEntry prefix is an address with the length of its subnet, or a route.
type netEntry struct {
	prefix netip.Prefix
	iface  string // "" if of no one device
	spare  bool   // a route that leads nowhere and gives way to another one for the same prefix
	ours   bool   // a spare one that a gateway made
	onward bool   // a route to another network than the host is in
	metric int    // of a route
}

// interfaceByName returns a device by its name, or nil.
func (n *network) interfaceByName(name string) *netInterface {
	for i := range n.interfaces {
		if n.interfaces[i].name == name {
			return &n.interfaces[i]
		}
	}
	return nil
}

// uplink returns the device of the first default route, or nil.
func (n *network) uplink() *netInterface {
	for _, r := range n.routes {
		if r.prefix.Bits() == 0 && r.iface != "" {
			return n.interfaceByName(r.iface)
		}
	}
	return nil
}
