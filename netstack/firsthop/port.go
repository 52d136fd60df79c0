//go:build !slim

package firsthop

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"sheaf/internal/base/lifecycle"
	"sheaf/netstack"
	"sheaf/netstack/link"
	"sheaf/parsers/ip"
)

const (
	// portErrors is the rate per second and the burst size of ICMP errors to a guest (RFC 4443 section 2.4 (f)).
	portErrors = 100
	// resolveEvery is the minimum interval between requests for a guest's MAC address (RFC 1122 section 2.3.2.1).
	resolveEvery = time.Second
	claimEvery   = time.Second      // interval between a guest's IPv6 address claims, after a burst of maxClaims
	warnEvery    = 10 * time.Second // minimum interval between log warnings about one port
)

// A port is the router's end of the link to one guest.
type port struct {
	router  *Router
	name    string
	record  *record
	link    link.Link
	target  target
	queue   *queue
	outside share // the part of queue used by packets from Router.Write
	own     share // the part of queue used by the router's own replies
	held    heldResets
	refused lastRefusal

	identity atomic.Pointer[identity]
	handed   chan struct{} // signals that Router.Read has finished with batch
	batch    [][]byte      // packets for Router.Read; they point into the receive goroutine's buffers
	ctx      context.Context
	cancel   context.CancelFunc
	working  sync.WaitGroup

	errors       *rate.Limiter // limits ICMP errors to the guest
	resolveLimit *rate.Limiter
	claimLimit   *rate.Limiter
	warning      rate.Sometimes
	queries      chan struct{}     // a semaphore for the guest's outstanding DNS queries
	shares       map[*queue]*share // this guest's use of other guests' queues; only receive uses it
	stack        *netstack.Stack   // serves DNS over TCP; created on demand, and owned by receive

	// Router.mu guards the fields below.
	mac        [6]byte
	known      bool // whether mac is set
	macState   macState
	connects   uint64       // the link's Connects when the guest was last heard; only receive changes it
	configured []netip.Addr // static addresses, which turn off leasing or SLAAC for their family
	lease      netip.Addr   // the leased IPv4 address, if any
	presumed   netip.Addr   // the lease while the current guest has not used it
	derived    netip.Addr   // the SLAAC address derived from mac, if any
	claims     []netip.Addr // other IPv6 addresses that the guest has claimed, oldest first
	declined   []netip.Addr // IPv4 addresses that the guest refused with DHCPDECLINE, oldest first
	unplugged  bool         // set by Unplug, after which the port acquires no more addresses
}

// A macState says how certain a port is of its guest's MAC address.
type macState uint8

const (
	macPresumed macState = iota // The guest's next frame sets the address.
	macLearned
	macConfigured
)

// An identity is an immutable snapshot of the source addresses that a guest may use.
type identity struct {
	mac       [6]byte
	known     bool // whether mac is set
	macState  macState
	leased    bool // whether addresses includes a lease that is more than presumed
	presumed  netip.Addr
	addresses []netip.Addr
}

func (id *identity) owns(a netip.Addr) bool { return slices.Contains(id.addresses, a) }

func newPort(r *Router, name string, l link.Link) *port {
	p := &port{
		router:       r,
		name:         name,
		link:         l,
		queue:        newQueue(),
		handed:       make(chan struct{}, 1),
		errors:       rate.NewLimiter(portErrors, portErrors),
		resolveLimit: rate.NewLimiter(rate.Every(resolveEvery), 1),
		claimLimit:   rate.NewLimiter(rate.Every(claimEvery), maxClaims),
		warning:      rate.Sometimes{First: 1, Interval: warnEvery},
		queries:      make(chan struct{}, portQueries),
		shares:       make(map[*queue]*share),
	}
	p.held.added = make(chan struct{}, 1)
	p.target = target{kind: toGuest, port: p}
	p.identity.Store(&identity{})
	p.ctx, p.cancel = context.WithCancel(r.ctx)
	return p
}

// publish stores a new snapshot of the guest's addresses, against which the data path checks packets without
// locking. It also updates the port's record. The caller must hold Router.mu.
func (p *port) publish() {
	if p.unplugged { // The record may already belong to another port.
		return
	}
	p.record.binding = binding{Lease: p.lease, Claims: slices.Clone(p.claims)}
	if p.macState != macConfigured || p.lease.IsValid() {
		p.record.MAC = p.mac
	}
	lifecycle.Signal(p.router.rebound)
	id := &identity{
		mac:       p.mac,
		known:     p.known,
		macState:  p.macState,
		leased:    p.lease.IsValid() && p.lease != p.presumed,
		presumed:  p.presumed,
		addresses: slices.Clone(p.configured),
	}
	for _, a := range []netip.Addr{p.lease, p.derived} {
		if a.IsValid() {
			id.addresses = append(id.addresses, a)
		}
	}
	id.addresses = append(id.addresses, p.claims...)
	p.identity.Store(id)
}

func (p *port) status() PortStatus {
	id := p.identity.Load()
	s := PortStatus{Name: p.name, Addresses: id.addresses, Link: p.link.Status(), Counters: p.count().read()}
	s.Refusal = p.describeRefusal()
	if id.known {
		s.MAC = net.HardwareAddr(id.mac[:]).String()
	}
	return s
}

// count returns the port's counters.
func (p *port) count() *counters { return &p.record.count }

// receive processes frames from the guest until the link is closed. It reads no new batch until Router.Read has
// consumed the previous one, so a flooding guest fills its own link and gets no more turns than the others.
func (p *port) receive() {
	n := p.link.BatchSize()
	bufs := make([][]byte, n)
	sizes := make([]int, n)
	for i := range bufs {
		bufs[i] = make([]byte, link.MaxFrame)
	}
	packets := make([][]byte, 0, n)
	defer func() {
		if p.stack != nil {
			_ = p.stack.Close()
		}
	}()
	for {
		got, err := p.link.Read(bufs, sizes)
		p.followLink()
		packets = packets[:0]
		for i := range got {
			if packet := p.input(bufs[i][:sizes[i]]); packet != nil {
				packets = append(packets, packet)
			}
		}
		if (len(packets) > 0 && !p.handOff(packets)) || err != nil {
			return
		}
	}
}

// handOff offers packets to Router.Read and waits until they have been copied. It returns false if the port closes
// first.
func (p *port) handOff(packets [][]byte) bool {
	p.batch = packets
	select {
	case p.router.handoff <- p:
	case <-p.ctx.Done():
		return false
	}
	select {
	case <-p.handed:
		return true
	case <-p.ctx.Done():
		return false
	}
}

// send writes queued frames to the guest until the port is closed.
func (p *port) send() {
	n := p.link.BatchSize()
	taken := make([]*frame, 0, n)
	frames := make([][]byte, 0, n)
	for {
		taken = p.queue.take(taken)
		if len(taken) == 0 {
			return
		}
		frames = frames[:0]
		for _, f := range taken {
			frames = append(frames, f.buf)
		}
		err := p.link.Write(frames)
		p.queue.release(taken)
		if err != nil {
			return
		}
	}
}

// close closes the port's link and waits for its goroutines to exit.
func (p *port) close() error {
	p.cancel()
	p.queue.close()
	err := p.link.Close()
	p.working.Wait()
	return err
}

// spoofed counts a frame with a spoofed address and logs a rate-limited warning.
func (p *port) spoofed(what spoof) {
	p.count().spoofed[what].Add(1)
	p.warning.Do(func() {
		p.router.log.Warn("dropped guest frames with a spoofed source address", "port", p.name, "where", what.String())
	})
}

// answer queues a frame that the router itself sends to the guest. It ignores an empty packet.
func (p *port) answer(to [6]byte, kind etherType, packet []byte) {
	if len(packet) == 0 {
		return
	}
	head := etherHeader(to, kind)
	if !p.queue.put(&head, packet, &p.own) {
		p.count().dropped.Add(1)
		return
	}
	p.count().answered.Add(1)
}

// deliver queues a packet for the guest, and fragments it if it exceeds the MTU. It returns false if the packet is
// too big and must not be fragmented, in which case the caller should send an ICMP error.
func (p *port) deliver(h *ip.Header, from *share) bool {
	packet := h.Packet
	mtu := p.router.mtu
	id := p.identity.Load()
	if endsConnection(h) && !(id.known && p.link.Status().Up) {
		if isHeld := p.held.add(h); isHeld {
			return true
		}
	}
	switch {
	case !id.known:
		p.count().unresolved.Add(1)
		p.resolveMAC(h.Dst())
	case len(packet) <= mtu:
		p.enqueue(id, packet, from)
	case mayFragment(h):
		fragment(h, mtu, func(b []byte) { p.enqueue(id, b, from) })
	default:
		p.count().tooBig.Add(1)
		return false
	}
	return true
}

func (p *port) enqueue(id *identity, packet []byte, from *share) {
	kind := etherIPv4
	if packet[0]>>4 == 6 {
		kind = etherIPv6
	}
	head := etherHeader(id.mac, kind)
	if !p.queue.put(&head, packet, from) {
		p.count().dropped.Add(1)
		return
	}
	p.count().sent.Add(1)
}
