// Package vm connects virtual machines to a gateway.
//
// A guest with a NIC sits behind a first-hop router, which the gateway reads and writes like a TUN
// interface. A guest with only vsock has its connections in the gateway's userspace stack. Ports are
// added and removed at run time by the configuration, by files in a directory and by commands.
// A problem with one port never affects another.
//
// Guests require Linux and are not part of the slim build.
//
// # Limitations
//
//   - A restarted gateway with [vm] does not reset the old connections of [[forward]] or [terminate]. Their devices
//     notice the restart when they next send.
//   - A guest that is paused or reconnects late gets its resets when it returns.
package vm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/netstack/firsthop"
	"sheaf/netstack/vsock"
	"sheaf/parsers/ip"
)

// Host is the rest of the gateway, as far as guests need it.
type Host struct {
	// Stack and Vsock are nil unless the gateway runs in userspace mode.
	Stack *netstack.Stack
	Vsock *vsock.Host
	Log   *slog.Logger
	// LeaseFile is empty if the gateway stores no state.
	LeaseFile string
	// IsOwn recognises the host's addresses.
	IsOwn func(netip.Addr) bool
	// Relayed lists the servers of the [[tls]] and [[upstream]] tables.
	Relayed []netip.AddrPort
}

// Network is the guest network of a [vm] table. It is safe for concurrent use.
type Network struct {
	cfg    *config.VM
	router *firsthop.Router
	ports  *portTable
	// dir is nil if no port directory is configured.
	dir     *portDir
	host    hostAccess
	spoofed atomic.Uint64
}

// Open creates the router and the ports of cfg.VM. It fails if a [[vm.port]] cannot be opened, but
// only reports problems in the port directory through [Network.Status].
func Open(cfg *config.Config, host Host) (*Network, error) {
	if err := Supported(); err != nil {
		return nil, err
	}
	v := cfg.VM
	router, err := firsthop.New(firsthop.Config{
		Addresses: config.List(v.Address), MTU: v.MTU, DNS: v.DNS, Between: v.Between, Log: host.Log,
		LeaseFile: host.LeaseFile,
	})
	if err != nil {
		return nil, fmt.Errorf("[vm]: %w", err)
	}
	n := &Network{
		cfg: v, router: router, host: newHostAccess(cfg, host),
		ports: newPortTable(config.NewPortSet(cfg), opener{Host: host, mtu: v.MTU, router: router}),
	}
	if v.Directory != "" {
		n.dir = &portDir{path: v.Directory, ports: n.ports, log: host.Log, files: map[string]*portFile{}}
	}
	if err := n.Reload(v.Ports); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// Close removes all ports and stops the router.
func (n *Network) Close() error {
	n.ports.close()
	return n.router.Close()
}

// Router returns the router from which the guests' packets are read.
func (n *Network) Router() *firsthop.Router { return n.router }

// sampleInterval is the longest time between two looks at the ports' counters.
const sampleInterval = time.Minute

// Watch applies changes in the port directory, and dates the ports' losses, until ctx ends.
func (n *Network) Watch(ctx context.Context) {
	var scan <-chan time.Time
	if n.dir != nil {
		scan = time.Tick(scanInterval)
	}
	for sample := time.Tick(sampleInterval); ; {
		select {
		case <-scan:
			n.dir.scan()
		case <-sample:
			n.ports.status()
		case <-ctx.Done():
			return
		}
	}
}

// Reload undoes the effect of commands and applies the given [[vm.port]] tables and the port
// directory. Unchanged ports stay connected.
func (n *Network) Reload(ports []config.VMPort) error {
	err := n.ports.configure(ports)
	if n.dir != nil {
		n.dir.invalidate()
		n.dir.scan()
	}
	return err
}

// Refresh applies the [[vm.port]] tables that have changed since the last reload. It leaves all other ports as
// commands have made them.
func (n *Network) Refresh(ports []config.VMPort) error { return n.ports.refresh(ports) }

// AddPort adds a port until the next reload. Adding an identical port again does nothing. If p has only a
// name and a user, the existing port of that name gets the user.
func (n *Network) AddPort(p config.VMPort) error {
	if p.User != "" && p.Same(&config.VMPort{Name: p.Name, User: p.User}) {
		return n.ports.setUser(p.Name, p.User)
	}
	return n.ports.put(&p, fromCommand)
}

// DelPort removes a port. A configured port returns at the next reload, or when its file changes.
func (n *Network) DelPort(name string) error { return n.ports.remove(name, fromCommand) }

// Status returns a snapshot of the network and its ports.
func (n *Network) Status() *status.Guests {
	s := &status.Guests{Networks: config.GuestNetworks(n.cfg), Ports: n.ports.status(), Spoofed: n.spoofed.Load()}
	if n.dir != nil {
		s.Faults = n.dir.faults()
	}
	return s
}

// VsockSource returns the IPv4 or IPv6 source address of the vsock guest at the named port. It
// returns the zero address if the guest has none.
func (n *Network) VsockSource(port string, is4 bool) netip.Addr {
	for _, a := range n.ports.vsock.Load().byPort[port] {
		if a.Is4() == is4 {
			return a
		}
	}
	return netip.Addr{}
}

// BehindRouter reports whether an address is in the guest network and is not a vsock guest's.
func (n *Network) BehindRouter(a netip.Addr) bool {
	return config.IsGuestAddr(n.cfg, a) && !n.ports.vsock.Load().all[a]
}

// Spoofed checks the source address of a packet that did not come from the router. It counts the
// packet and returns true if the address belongs to a guest.
func (n *Network) Spoofed(src netip.Addr) bool {
	if !n.BehindRouter(src) {
		return false
	}
	n.spoofed.Add(1)
	return true
}

// SpoofedPackets returns how many packets [Network.Spoofed] has counted.
func (n *Network) SpoofedPackets() uint64 { return n.spoofed.Load() }

// HostToGuest reports whether a packet for a guest is forwarded to it, given that the packet comes from a port of the
// host.
func (n *Network) HostToGuest(h *ip.Header) bool {
	return n.cfg.Host && (n.cfg.Routed || n.host.isFromHost(h))
}

// GuestToHost reports whether a guest's packet is forwarded to the host, given that no peer has a route for it.
func (n *Network) GuestToHost(h *ip.Header) bool {
	dst := h.Dst()
	switch {
	case !n.cfg.Host:
		return false
	case config.IsGuestAddr(n.cfg, dst):
		return !n.BehindRouter(dst)
	}
	return n.host.canDeliver(dst) && (n.cfg.Routed || n.host.isToHost(h))
}

// Divert writes the packets that are addressed to guests to the router. It returns the others in
// order, reusing the slice. The packets are borrowed until it returns.
func (n *Network) Divert(packets [][]byte) (others [][]byte, err error) {
	others = packets[:0]
	start := 0 // The current run of packets for guests starts here.
	flush := func(end int) {
		if start < end {
			err = errors.Join(err, n.router.Write(packets[start:end]))
		}
		start = end + 1
	}
	var h ip.Header
	for i, p := range packets {
		_ = h.Parse(p) // Only the addresses have to be valid.
		if h.Version == 0 || !n.BehindRouter(h.Dst()) {
			flush(i)
			others = append(others, p)
		}
	}
	flush(len(packets))
	return others, err
}
