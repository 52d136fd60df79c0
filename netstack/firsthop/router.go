//go:build !slim

package firsthop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"

	"sheaf/internal/base/prefixtable"
	"sheaf/netstack"
	"sheaf/netstack/link"
)

const (
	batch    = 64   // the most packets per Read, as in netstack.Stack
	maxPorts = 1024 // more guests than a host runs; each can cost queueMemory plus its read buffers
	maxNames = 4096 // the most port names whose counters and lease are remembered
	minMTU   = 576  // the size in bytes that every IPv4 host accepts (RFC 791 section 3.1)
	minMTU6  = 1280 // the minimum IPv6 MTU (RFC 8200 section 5)

	// outsideErrors is the rate per second and the burst size of ICMP errors about packets passed to Write.
	outsideErrors = 1000
	// outsideQueue limits the replies to such packets that wait for Read. Further replies are dropped, since the
	// sender can cheaply retry.
	outsideQueue = 64
	// searchRate per second and searchBurst limit the searches for the guest of an unowned address.
	searchRate  = 10
	searchBurst = 64
)

// A Router connects guests to a gateway. It implements engine.Port. Its methods are safe for concurrent use,
// except that only one goroutine may call Read at a time.
type Router struct {
	prefix4, prefix6 netip.Prefix // the router's address and the subnet length; invalid if the family is unused
	mtu              int
	between          bool
	log              *slog.Logger
	dns              *relay // nil if DNS is off

	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc
	all    sync.WaitGroup

	table   atomic.Pointer[prefixtable.Table[*target]] // copy-on-write; replaced under mu
	handoff chan *port                                 // ports with a batch waiting for Read, each at most once
	answers chan []byte                                // the router's replies to packets from Write, waiting for Read
	errors  *rate.Limiter                              // limits the ICMP errors among those replies
	reading readCursor

	searches *rate.Limiter
	rebound  chan struct{} // signals that a record's binding may have changed

	mu      sync.Mutex // guards the fields below and the address fields of every port
	closed  bool
	ports   map[string]*port
	macs    map[[6]byte]*port
	names   map[string]*record
	leased  map[netip.Addr]*record // the last leases of unplugged ports
	unplugs uint64
}

// A readCursor marks the position in a port's batch at which the next Read continues.
type readCursor struct {
	port *port
	next int // index into port.batch
}

// A record holds the state of a port name that survives unplugging.
type record struct {
	name  string
	count counters
	binding
	unplugged uint64 // the sequence number of the last Unplug, or 0 while the port is plugged in
}

// New returns a Router without ports. The caller must close it.
func New(cfg Config) (*Router, error) {
	r := &Router{
		mtu:      cfg.MTU,
		between:  cfg.Between,
		log:      cfg.Log,
		handoff:  make(chan *port, maxPorts),
		answers:  make(chan []byte, outsideQueue),
		searches: rate.NewLimiter(searchRate, searchBurst),
		rebound:  make(chan struct{}, 1),
		errors:   rate.NewLimiter(outsideErrors, outsideErrors),
		ports:    make(map[string]*port),
		macs:     make(map[[6]byte]*port),
		names:    make(map[string]*record),
		leased:   make(map[netip.Addr]*record),
	}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	if err := r.setAddresses(cfg.Addresses); err != nil {
		return nil, err
	}
	least := minMTU
	if r.prefix6.IsValid() {
		least = minMTU6
	}
	if r.mtu == 0 {
		r.mtu = netstack.DefaultMTU
	}
	if r.mtu < least || r.mtu > link.MaxMTU {
		return nil, fmt.Errorf("guest MTU %d: %w: use %d to %d bytes", cfg.MTU, ErrMTU, least, link.MaxMTU)
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	if len(cfg.DNS) > 0 {
		r.dns = newRelay(cfg.DNS)
	}
	r.table.Store(r.fixedTargets())
	if cfg.LeaseFile != "" {
		file := &leaseFile{path: cfg.LeaseFile}
		loaded := r.load(file)
		r.all.Go(func() { r.keepStored(file, loaded) })
	}
	if r.prefix6.IsValid() {
		r.all.Go(r.advertise)
	}
	return r, nil
}

// setAddresses validates and stores the router's own addresses.
func (r *Router) setAddresses(addresses []netip.Prefix) error {
	if len(addresses) == 0 {
		return fmt.Errorf("guest router: %w: specify an address with a prefix length, such as 10.1.0.1/24", ErrAddress)
	}
	for _, p := range addresses {
		a := p.Addr()
		own := &r.prefix4
		if a.Is6() {
			own = &r.prefix6
		}
		switch {
		case !p.IsValid() || a.Is4In6() || !a.IsGlobalUnicast() || special(a):
			return fmt.Errorf(
				"guest router: %s: %w: specify a unicast address with a prefix length, such as 10.1.0.1/24",
				p, ErrAddress)
		case own.IsValid():
			return fmt.Errorf("guest router: %s and %s: %w: specify at most one address per family",
				p, *own, ErrAddress)
		case a.Is4() && p.Bits() < 31 && (a == p.Masked().Addr() || a == lastAddr(p)):
			return fmt.Errorf("guest router: %s: %w: it is the network or broadcast address", p, ErrAddress)
		}
		*own = p
	}
	return nil
}

// Plug adds a port for the guest on link l. The name must be unused. The Router takes ownership of l, and closes
// it immediately if Plug fails.
func (r *Router) Plug(name string, l link.Link, cfg PortConfig) error {
	r.mu.Lock()
	p, err := r.plug(name, l, cfg)
	if err != nil {
		r.mu.Unlock()
		return errors.Join(fmt.Errorf("port %q: %w", name, err), l.Close())
	}
	// Start the goroutines under mu, so that a concurrent Unplug is sure to wait for them.
	p.working.Go(p.receive)
	p.working.Go(p.send)
	p.working.Go(p.releaseResets)
	r.mu.Unlock()
	p.advertiseUnsolicited()
	return nil
}

// plug creates and registers a port without starting its goroutines. The caller must hold r.mu.
func (r *Router) plug(name string, l link.Link, cfg PortConfig) (*port, error) {
	switch {
	case r.closed:
		return nil, os.ErrClosed
	case name == "":
		return nil, fmt.Errorf("%w: the port needs a name", ErrName)
	case r.ports[name] != nil:
		return nil, fmt.Errorf("%w: choose another name, or remove the existing port", ErrInUse)
	case len(r.ports) == maxPorts:
		return nil, fmt.Errorf("%w: the limit is %d", ErrFull, maxPorts)
	}
	if err := r.checkPort(cfg); err != nil {
		return nil, err
	}
	p := newPort(r, name, l)
	p.record = r.recordOf(name)
	p.configured = slices.Clone(cfg.Addresses)
	for _, a := range p.configured {
		if q := r.holder(a); q != nil {
			q.withdraw(a)
		}
		r.assign(a, p)
	}
	if cfg.MAC != nil {
		p.macState = macConfigured
		p.setMAC([6]byte(cfg.MAC))
	}
	p.inherit(p.record.binding)
	r.ports[name] = p
	return p, nil
}

// recordOf returns the record for a port that is being plugged in, and creates it if necessary. If the table is
// full, it evicts the name that has been unplugged the longest. The caller must hold r.mu.
func (r *Router) recordOf(name string) *record {
	if old := r.names[name]; old != nil {
		delete(r.leased, old.Lease)
		old.unplugged = 0
		return old
	}
	if len(r.names) == maxNames {
		oldest := slices.MinFunc(slices.Collect(maps.Values(r.names)), compareUnplugged)
		delete(r.leased, oldest.Lease)
		delete(r.names, oldest.name)
	}
	rec := &record{name: name}
	r.names[name] = rec
	return rec
}

// compareUnplugged orders records by the time of unplugging, oldest first, with plugged-in ports last. Fewer than
// maxNames ports can be plugged in, so the first record of a full table is always safe to evict.
func compareUnplugged(a, b *record) int {
	switch {
	case a.unplugged-1 < b.unplugged-1: // Subtracting 1 wraps 0 (plugged in) around to the largest value.
		return -1
	case a.unplugged-1 > b.unplugged-1:
		return 1
	}
	return 0
}

// Unplug removes a port and closes its link. A Read that starts afterwards returns no packets from that port.
func (r *Router) Unplug(name string) error {
	r.mu.Lock()
	p := r.ports[name]
	if p == nil {
		r.mu.Unlock()
		return fmt.Errorf("port %q: %w", name, ErrUnknown)
	}
	delete(r.ports, name)
	p.unplugged = true
	if r.macs[p.mac] == p {
		delete(r.macs, p.mac)
	}
	for _, a := range p.identity.Load().addresses {
		r.release(a)
	}
	r.unplugs++
	p.record.unplugged = r.unplugs
	if p.lease.IsValid() {
		r.leased[p.lease] = p.record
	}
	r.mu.Unlock()
	return p.close()
}

// Ports returns the status of all ports, sorted by name.
func (r *Router) Ports() []PortStatus {
	var all []PortStatus
	for _, p := range r.plugged() {
		all = append(all, p.status())
	}
	return all
}

// plugged returns all ports, sorted by name.
func (r *Router) plugged() []*port {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.ports), func(a, b *port) int { return strings.Compare(a.name, b.name) })
}

// Name returns the name of the port whose guest owns address a.
func (r *Router) Name(a netip.Addr) (string, bool) {
	if to, _ := r.table.Load().Lookup(a.Unmap()); to != nil && to.kind == toGuest {
		return to.port.name, true
	}
	return "", false
}

// BatchSize is the greatest number of packets that Read returns.
func (r *Router) BatchSize() int { return batch }

// Close removes all ports, closes their links and unblocks Read.
func (r *Router) Close() error {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.cancel()
	var all error
	for _, p := range r.plugged() {
		if err := r.Unplug(p.name); err != nil && !errors.Is(err, ErrUnknown) {
			all = errors.Join(all, err)
		}
	}
	r.all.Wait()
	return all
}
