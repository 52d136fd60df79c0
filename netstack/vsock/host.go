//go:build linux && !slim

package vsock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"sheaf/netstack/vhostuser"
	"sheaf/netstack/vsock/vsockaddr"
)

// ErrInUse is wrapped by errors about a host port, a name or a CID that is already taken.
var ErrInUse = errors.New("already in use")

// A Host is the gateway's vsock endpoint, which guests address as CID 2. A gateway has one Host. Its methods are
// safe for concurrent use.
//
// For a [[forward]] table, netstack.ForwardConfig.Listen calls Listen, and SourceOf maps the guest's name or CID
// in the remote Addr to the IP address of its port. For [terminate], the functions in netstack.TerminateConfig.Via
// call Dial.
type Host struct {
	log    *slog.Logger
	kernel kernel

	mu        sync.Mutex
	closed    bool
	ports     map[string]*port
	listeners map[uint32]*listener
}

// NewHost returns a Host without ports. The caller must close it. log may be nil.
func NewHost(log *slog.Logger) *Host {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Host{log: log, kernel: linuxKernel, ports: make(map[string]*port), listeners: make(map[uint32]*listener)}
}

// A port is the vhost-user socket device of one guest. It persists across restarts of the guest.
type port struct {
	host    *Host
	name    string
	cid     uint32
	offer   vhostuser.Offer
	backend *vhostuser.Backend // set by Plug under Host.mu
	running sync.WaitGroup     // tracks the goroutines of the port's sessions

	mu      sync.Mutex
	count   counters
	session *session // nil while there is no guest
}

// Plug adds a port. name identifies its guest in Addr.Guest and in the status. The error wraps vsockaddr.ErrAddress,
// ErrInUse, os.ErrClosed or an error from vhostuser.Open.
func (h *Host) Plug(name string, c PortConfig) error {
	if c.CID < vsockaddr.FirstCID || c.CID == vsockaddr.AnyCID {
		return fmt.Errorf("vsock port %s: %w: CID %d: a guest CID must be %d to %d",
			name, vsockaddr.ErrAddress, c.CID, vsockaddr.FirstCID, uint32(vsockaddr.AnyCID-1))
	}
	p := &port{host: h, name: name, cid: c.CID}
	// A device that offers no feature bits supports only stream sockets (virtio 1.2 section 5.10.3).
	p.offer = vhostuser.Offer{
		Name:   "virtio-vsock",
		Queues: []vhostuser.Direction{receiveQueue: vhostuser.ToGuest, transmitQueue: vhostuser.FromGuest},
		Config: configOf(c.CID),
		Resume: p.resume,
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return fmt.Errorf("vsock port %s: %w", name, os.ErrClosed)
	}
	for _, o := range h.ports {
		if o.name == name || o.cid == c.CID {
			return fmt.Errorf("vsock port %s: %w: port %s already has this name or CID %d",
				name, ErrInUse, o.name, o.cid)
		}
	}
	var err error
	p.backend, err = vhostuser.Open(vhostuser.Config{Path: c.Path, Dial: c.Dial, Log: h.log.With("port", name)}, p)
	if err != nil {
		return fmt.Errorf("vsock port %s: %w", name, err)
	}
	h.ports[name] = p
	return nil
}

// Unplug removes a port and resets its streams. The error wraps os.ErrNotExist if there is no such port.
func (h *Host) Unplug(name string) error {
	h.mu.Lock()
	p := h.ports[name]
	delete(h.ports, name)
	h.mu.Unlock()
	if p == nil {
		return fmt.Errorf("vsock port %s: %w", name, os.ErrNotExist)
	}
	p.close()
	return nil
}

func (p *port) close() {
	p.backend.Close()
	p.running.Wait()
}

// Ports returns the status of all ports, sorted by name.
func (h *Host) Ports() []PortStatus {
	h.mu.Lock()
	ports := make([]*port, 0, len(h.ports))
	for _, p := range h.ports {
		ports = append(ports, p)
	}
	h.mu.Unlock()
	status := make([]PortStatus, len(ports))
	for i, p := range ports {
		status[i] = p.status()
	}
	slices.SortFunc(status, func(a, b PortStatus) int { return cmp.Compare(a.Name, b.Name) })
	return status
}

// Port returns the status of the named port. ok is false if there is no such port.
func (h *Host) Port(name string) (s PortStatus, ok bool) {
	h.mu.Lock()
	p := h.ports[name]
	h.mu.Unlock()
	if p == nil {
		return PortStatus{}, false
	}
	return p.status(), true
}

func (p *port) status() PortStatus {
	s := PortStatus{Name: p.name, CID: p.cid, Status: p.backend.Status()}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session != nil {
		s.Streams = len(p.session.table.streams)
	}
	c := &p.count
	s.Received = c.received
	s.Sent = c.sent
	s.Invalid = c.stray
	s.Calls = c.calls
	s.Dials = c.dials
	s.Refused = c.refused
	s.Violations = c.violations
	s.Overdue = c.overdue
	s.BytesFrom, s.BytesTo = c.bytesFrom, c.bytesTo
	return s
}

// Listen accepts connections from guests. On vsock:PORT, it serves all vhost-user ports, and vhost-vsock guests if
// the kernel supports them. On vsock:/PATH:PORT, it serves the guest whose hypervisor has its socket at PATH.
// Remote addresses have type Addr. Closing the listener resets unaccepted connections, and later ones are refused.
// The error wraps vsockaddr.ErrAddress or ErrInUse where one applies.
func (h *Host) Listen(ctx context.Context, a Addr) (net.Listener, error) {
	switch {
	case a.Path != "":
		return listenUnix(a)
	case !isHost(a):
		return nil, fmt.Errorf("%s: %w: to listen for guests, use vsock:PORT or vsock:/PATH:PORT", a, vsockaddr.ErrAddress)
	}
	l := newListener(h, a.Port)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, fmt.Errorf("%s: %w", a, net.ErrClosed)
	}
	if h.listeners[a.Port] != nil {
		return nil, fmt.Errorf("%s: %w", a, ErrInUse)
	}
	var err error
	if l.kernel, err = h.kernel.listen(l); err != nil {
		return nil, fmt.Errorf("%s: %w", a, err)
	}
	h.listeners[a.Port] = l
	return l, nil
}

// forget unregisters a closed listener, which frees its port number.
func (h *Host) forget(l *listener) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners[l.port] == l {
		delete(h.listeners, l.port)
	}
}

// admit passes a stream that the guest requested to its listener, and returns false if there is none. The caller
// must hold port.mu.
func (h *Host) admit(s *session, st *stream) bool {
	h.mu.Lock()
	l := h.listeners[st.local]
	h.mu.Unlock()
	if l == nil || !l.push(newConn(s, st)) {
		return false
	}
	s.table.admit(st)
	return true
}

// Dial connects to a port of a guest. a identifies a vhost-user guest by name or CID, a vhost-vsock guest by CID,
// or a hypervisor's socket by Path. The error wraps unix.ECONNREFUSED if the guest refuses, unix.EHOSTUNREACH if
// the guest is absent, and vsockaddr.ErrAddress if a is a host address.
func (h *Host) Dial(ctx context.Context, a Addr) (net.Conn, error) {
	if isHost(a) || a.Port == 0 {
		return nil, fmt.Errorf("%s: %w: expected a guest, as in vsock:GUEST:PORT", a, vsockaddr.ErrAddress)
	}
	c, err := h.dial(ctx, a)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a, err)
	}
	return c, nil
}

func (h *Host) dial(ctx context.Context, a Addr) (net.Conn, error) {
	if a.Path != "" {
		return dialUnix(ctx, a)
	}
	p := h.find(a)
	switch {
	case p != nil:
		return p.dial(ctx, a.Port)
	case a.Guest != "":
		return nil, unix.EHOSTUNREACH
	}
	return h.kernel.dial(ctx, a)
}

// find returns the vhost-user port of the guest that a identifies, or nil.
func (h *Host) find(a Addr) *port {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.Guest != "" {
		return h.ports[a.Guest]
	}
	for _, p := range h.ports {
		if p.cid == a.CID {
			return p
		}
	}
	return nil
}

func (p *port) dial(ctx context.Context, to uint32) (net.Conn, error) {
	isPaused := p.backend.Status().Idle
	p.mu.Lock()
	s := p.session
	if s == nil || isPaused {
		p.mu.Unlock()
		return nil, unix.EHOSTUNREACH
	}
	st, err := s.table.dial(to)
	if err != nil {
		p.mu.Unlock()
		return nil, err
	}
	c := newConn(s, st)
	s.wakeSender()
	p.mu.Unlock()
	if err := c.awaitOpen(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// Close unplugs all ports and closes all listeners except those on Unix sockets. Further calls do nothing.
func (h *Host) Close() error {
	h.mu.Lock()
	h.closed = true
	ports := h.ports
	listeners := make([]*listener, 0, len(h.listeners))
	for _, l := range h.listeners {
		listeners = append(listeners, l)
	}
	h.ports = nil
	h.mu.Unlock()
	for _, l := range listeners {
		l.Close()
	}
	for _, p := range ports {
		p.close()
	}
	return nil
}

// Offer, Start and Stop implement vhostuser.Device.
func (p *port) Offer() vhostuser.Offer { return p.offer }

func (p *port) Start(rings []*vhostuser.Ring, _ uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.session = newSession(p, rings)
}

func (p *port) resume(rings []*vhostuser.Ring) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.session.serve(rings)
}

func (p *port) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session != nil {
		p.session.end()
		p.session = nil
	}
}
