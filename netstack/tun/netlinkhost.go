//go:build linux

package tun

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A netlinkHost reads the routing tables whenever the kernel announces a change (rtnetlink(7)).
type netlinkHost struct {
	except int // Routes through the interface with this index are ignored.
	events *nl.NetlinkSocket
	closed chan struct{}

	mu     sync.Mutex
	kernel *routeSocket // kernel is nil after Close.
}

// defaultBits is the prefix length below which a route counts as a default route. VPNs install theirs as 0.0.0.0/1
// and 128.0.0.0/1, and 2000::/3 covers the whole IPv6 Internet.
const defaultBits = 8

// openHostSource polls the addresses if the kernel refuses to announce changes, as gVisor does.
// With a TUN interface that refusal is an error, because forwarding needs the routes too.
func openHostSource(except *Interface) (hostSource, error) {
	kernel, err := openRouteSocket()
	if err != nil {
		return nil, fmt.Errorf("reading the host's routes: %w", err)
	}
	events, err := subscribe(netlinkGroups...)
	if err != nil {
		kernel.close()
		if except == nil && errors.Is(err, errSubscription) {
			return openPolledHost()
		}
		return nil, fmt.Errorf("reading the host's routes: %w", err)
	}

	h := &netlinkHost{kernel: kernel, events: events, closed: make(chan struct{})}
	if except != nil {
		h.except = except.index
		except.kernel.hideFrom(events.GetFd())
	}
	return h, nil
}

// Networks returns the current addresses and networks.
func (h *netlinkHost) Networks() (n HostNetworks, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.kernel == nil {
		return n, errors.New("reading the host's routes: the netlink socket is closed")
	}

	routes, err := h.kernel.list()
	for _, r := range routes {
		isIgnored := h.except != 0 && r.link == h.except
		switch {
		case r.prefix.Bits() < defaultBits:
		case r.kind == unix.RTN_LOCAL, r.kind == unix.RTN_BROADCAST, r.kind == unix.RTN_ANYCAST:
			n.Own = append(n.Own, r.prefix)
		case r.kind == unix.RTN_UNICAST && r.table == unix.RT_TABLE_MAIN && !isIgnored:
			n.Routed = append(n.Routed, r.prefix)
		}
	}
	return n, err
}

// Watch calls changed after each change, one call at a time, until Close. It rests nine times
// as long as it worked, so constant changes cost at most a tenth of a CPU.
func (h *netlinkHost) Watch(changed func(HostNetworks)) {
	events := make(chan struct{}, 1)
	go watchNetlink(h.events, events, nil)

	for range events {
		// A failed listing is repeated, because no further event may come.
		for again := true; again; {
			began := time.Now()
			n, err := h.Networks()
			rest := time.Second
			again = err != nil
			if !again {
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
func (h *netlinkHost) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.kernel != nil {
		close(h.closed)
		h.events.Close()
		h.kernel.close()
		h.kernel = nil
	}
	return nil
}
