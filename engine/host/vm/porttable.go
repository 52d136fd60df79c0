package vm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/netstack/firsthop"
)

// ErrPort reports that a port cannot be added or removed.
var ErrPort = errors.New("port")

// origin says who defined a port.
type origin string

const (
	fromConfiguration origin = "configuration"
	fromDirectory     origin = "directory"
	fromCommand       origin = "command"
)

// port is an open port.
type port struct {
	config.VMPort
	from    origin
	backend backend
}

// satisfies reports whether the port is the one that a command asks for.
func (p *port) satisfies(want *config.VMPort) bool {
	asked := *want
	asked.User = cmp.Or(want.User, p.User)
	return p.Same(&asked)
}

// portTable holds the open ports.
type portTable struct {
	opener opener
	// vsock is replaced on each change, so that the data path reads it without a lock.
	vsock atomic.Pointer[vsockAddresses]

	// mu guards the fields below.
	mu       sync.Mutex
	reserved *config.PortSet
	byName   map[string]*port
	totals   totals
	closed   bool
	// applied holds the [[vm.port]] tables that have taken effect, even if a command has since removed their ports.
	applied []config.VMPort
}

// vsockAddresses indexes the addresses that vsock guests have in the userspace stack.
type vsockAddresses struct {
	all    map[netip.Addr]bool
	byPort map[string][]netip.Addr
}

func newPortTable(reserved *config.PortSet, o opener) *portTable {
	t := &portTable{opener: o, reserved: reserved, byName: map[string]*port{}, totals: newTotals()}
	t.indexVsock()
	return t
}

// put adds or changes a port. The configuration and the directory may take over a port that a
// command added, but not each other's ports. A command never changes an existing port, and need not repeat its user.
func (t *portTable) put(want *config.VMPort, from origin) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.byName[want.Name]
	switch {
	case t.closed:
		return fmt.Errorf("%w %q: the gateway is shutting down", ErrPort, want.Name)
	case old == nil:
		return t.plug(want, from)
	case from == fromCommand && old.satisfies(want):
		return nil
	case from == fromCommand:
		return fmt.Errorf("%w %q already exists at %s; remove it first", ErrPort, want.Name, old.At)
	case old.from != from && old.from != fromCommand:
		return fmt.Errorf("%w %q is already defined in the %s", ErrPort, want.Name, old.from)
	case old.Same(want):
		old.from = from
		t.tryGrant(want) // The cause of an earlier failure may be gone.
		return nil
	}
	return t.replace(old, want, from)
}

// setUser gives an open port its hypervisor's user, without disconnecting the guest.
func (t *portTable) setUser(name, user string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	switch {
	case p == nil:
		return fmt.Errorf("%w %q does not exist", ErrPort, name)
	case p.Dial:
		return fmt.Errorf("%w %q dials its hypervisor, so it has no user", ErrPort, name)
	case p.User != "" && p.User != user:
		return fmt.Errorf("%w %q already has the user %s; remove it first", ErrPort, name, p.User)
	}
	changed := p.VMPort
	changed.User = user
	if err := grantAccess(&changed); err != nil {
		return fmt.Errorf("%w %q: %w", ErrPort, name, err)
	}
	p.User = user
	return nil
}

// tryGrant gives a port's user access. A failure is only logged, because it must not keep the gateway from starting.
func (t *portTable) tryGrant(p *config.VMPort) {
	if p.User == "" {
		return
	}
	if err := grantAccess(p); err != nil {
		t.opener.Log.Warn("the hypervisor's user cannot connect to a VM port",
			"port", p.Name, "user", p.User, "err", err)
	}
}

// replace swaps one port for another, and restores the old one on failure. The caller holds mu.
func (t *portTable) replace(old *port, want *config.VMPort, from origin) error {
	// Conflicts are checked first, so that a mistake does not disconnect the guest.
	t.reserved.Remove(&old.VMPort)
	err := t.reserved.Add(want)
	if err == nil {
		t.reserved.Remove(want)
	}
	_ = t.reserved.Add(&old.VMPort) // This succeeded before.
	if err != nil {
		return fmt.Errorf("%w %q: %w", ErrPort, want.Name, err)
	}
	t.unplug(old)
	if err := t.plug(want, from); err != nil {
		return errors.Join(err, t.plug(&old.VMPort, old.from))
	}
	return nil
}

// remove removes a port of the given origin. A command may remove any port.
func (t *portTable) remove(name string, by origin) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.byName[name]
	if old == nil || (by != fromCommand && by != old.from) {
		return fmt.Errorf("%w %q does not exist", ErrPort, name)
	}
	t.unplug(old)
	return nil
}

// configure replaces all ports except those of the directory. It continues after an error.
func (t *portTable) configure(want []config.VMPort) error {
	t.mu.Lock()
	for _, old := range t.sorted() {
		if old.from == fromCommand && !containsPort(want, &old.VMPort) {
			t.unplug(old)
		}
	}
	t.applied = nil
	t.mu.Unlock()
	return t.refresh(want)
}

// refresh applies the [[vm.port]] tables that are new, changed or gone. It continues after an error.
func (t *portTable) refresh(want []config.VMPort) (all error) {
	t.mu.Lock()
	for _, old := range t.sorted() {
		isListed := slices.ContainsFunc(want, func(w config.VMPort) bool { return w.Name == old.Name })
		if old.from == fromConfiguration && !isListed {
			t.unplug(old)
		}
	}
	before := t.applied
	t.mu.Unlock()
	var applied []config.VMPort
	for _, p := range want {
		if !containsPort(before, &p) {
			if err := t.put(&p, fromConfiguration); err != nil {
				all = errors.Join(all, err)
				continue
			}
		}
		applied = append(applied, p)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applied = applied
	return all
}

func containsPort(ports []config.VMPort, p *config.VMPort) bool {
	return slices.ContainsFunc(ports, func(other config.VMPort) bool { return other.Same(p) })
}

// close removes all ports and refuses new ones.
func (t *portTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, old := range t.sorted() {
		t.unplug(old)
	}
}

// plug opens a port. The caller holds mu.
func (t *portTable) plug(want *config.VMPort, from origin) error {
	if err := t.reserved.Add(want); err != nil {
		return fmt.Errorf("%w %q: %w", ErrPort, want.Name, err)
	}
	b, err := t.opener.open(want)
	if err != nil {
		t.reserved.Remove(want)
		return fmt.Errorf("%w %q: %w", ErrPort, want.Name, err)
	}
	t.tryGrant(want)
	t.byName[want.Name] = &port{VMPort: *want, from: from, backend: b}
	t.indexVsock()
	t.opener.Log.Info("VM port added", "port", want.Name, "at", want.At, "by", string(from))
	return nil
}

// unplug closes a port and keeps its counters. The caller holds mu.
func (t *portTable) unplug(old *port) {
	if err := old.backend.close(); err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrClosed) {
		t.opener.Log.Warn("VM port did not close cleanly", "port", old.Name, "err", err)
	}
	t.totals.keep(old.Name, old.backend.status())
	t.reserved.Remove(&old.VMPort)
	delete(t.byName, old.Name)
	t.indexVsock()
	t.opener.Log.Info("VM port removed", "port", old.Name, "at", old.At)
}

// indexVsock publishes the addresses of the vsock guests. The caller holds mu.
func (t *portTable) indexVsock() {
	index := &vsockAddresses{all: map[netip.Addr]bool{}, byPort: map[string][]netip.Addr{}}
	for name, p := range t.byName {
		if p.Kind() != config.KindVsock {
			continue
		}
		index.byPort[name] = p.Addresses()
		for _, a := range index.byPort[name] {
			index.all[a] = true
		}
	}
	t.vsock.Store(index)
}

// sorted returns the ports by name. The caller holds mu.
func (t *portTable) sorted() []*port {
	return slices.SortedFunc(maps.Values(t.byName), func(a, b *port) int { return strings.Compare(a.Name, b.Name) })
}

// status describes the ports, and updates the logs of their losses.
func (t *portTable) status() []status.Port {
	nics := map[string]firsthop.PortStatus{}
	for _, s := range t.opener.router.Ports() {
		nics[s.Name] = s
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]status.Port, 0, len(t.byName))
	for _, p := range t.sorted() {
		total := t.totals.with(p.Name, p.backend.status())
		s := status.Port{
			Name: p.Name, At: p.At, Kind: p.Kind(), Dial: p.Dial, User: p.User, From: string(p.from),
			CID: p.CID, Addresses: p.Addresses(), Link: total.Status,
		}
		if s.Kind == config.KindVsock {
			s.Vsock = &total.vsock
		}
		if nic, ok := nics[p.Name]; ok {
			s.MAC = nic.MAC
			s.Addresses = nic.Addresses
			s.Counters = nic.Counters
			s.Refusal = nic.Refusal
		}
		s.RecentLosses = t.totals.recentLosses(p.Name, s.Losses())
		all = append(all, s)
	}
	return all
}
