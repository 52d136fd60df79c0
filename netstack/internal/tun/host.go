//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A Host reads this machine's addresses and routed networks from the kernel (rtnetlink(7)). It
// needs no privileges.
type Host struct {
	except int // Routes through the interface with this index are ignored.
	events *nl.NetlinkSocket
	closed chan struct{}

	mu     sync.Mutex
	handle *netlink.Handle // handle is nil after Close.
}

// defaultBits is the length below which a route counts as a default route: VPNs write
// theirs as 0.0.0.0/1 and 128.0.0.0/1, and 2000::/3 is all of the Internet.
const defaultBits = 8

// OpenHost returns the Host of the calling thread's network namespace. Routes into the
// device except, which may be nil, are left out.
func OpenHost(except *Interface) (*Host, error) {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("reading the host's routes: netlink: %w", err)
	}
	events, err := nl.Subscribe(unix.NETLINK_ROUTE, netlinkGroups...)
	if err != nil {
		handle.Close()
		return nil, fmt.Errorf("reading the host's routes: netlink: %w", err)
	}
	h := &Host{handle: handle, events: events, closed: make(chan struct{})}
	if except != nil {
		h.except = except.link.Attrs().Index
	}
	return h, nil
}

// listAttempts limits the retries of a dump that a concurrent change has interrupted.
const listAttempts = 8

// Networks returns the current addresses and networks.
func (h *Host) Networks() (n HostNetworks, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.handle == nil {
		return n, errors.New("reading the host's routes: the netlink socket is closed")
	}
	for range listAttempts {
		n = HostNetworks{}
		err = errors.Join(h.list(&n, netip.IPv4Unspecified()), h.list(&n, netip.IPv6Unspecified()))
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return HostNetworks{}, fmt.Errorf("listing the host's routes: %w", err)
	}
	return n, nil
}

// list adds the routes of one address family from all tables.
func (h *Host) list(n *HostNetworks, like netip.Addr) error {
	all := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
	return h.handle.RouteListFilteredIter(family(like), all, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		switch p, ok := destination(&r, like); {
		case !ok || p.Bits() < defaultBits:
		case r.Type == unix.RTN_LOCAL, r.Type == unix.RTN_BROADCAST, r.Type == unix.RTN_ANYCAST:
			n.Own = append(n.Own, p)
		case r.Type == unix.RTN_UNICAST && r.Table == unix.RT_TABLE_MAIN && (h.except == 0 || r.LinkIndex != h.except):
			n.Routed = append(n.Routed, p)
		}
		return true
	})
}

// Watch calls changed after each change, one call at a time, until Close. It rests nine times
// as long as it worked, so constant changes cost at most a tenth of a CPU.
func (h *Host) Watch(changed func(HostNetworks)) {
	events := make(chan struct{}, 1)
	go watchNetlink(h.events, events, nil)
	for range events {
		for again := true; again; {
			began := time.Now()
			n, err := h.Networks()
			rest := time.Second
			if again = err != nil; !again {
				changed(n)
				rest = 9 * time.Since(began)
			}
			select {
			case <-time.After(rest):
			case <-h.closed:
				return
			}
		}
	}
}

// Close releases the sockets. It may be called more than once.
func (h *Host) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.handle != nil {
		close(h.closed)
		h.events.Close()
		h.handle.Close()
		h.handle = nil
	}
	return nil
}
