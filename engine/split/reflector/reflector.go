package reflector

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

const (
	// The aliases use these ports in turn, which bounds the flows. They avoid the brokers' usual ports, which a
	// redirect rule may match.
	firstAlias = 20000
	aliases    = 40000
	// orphanTime is how long a flow without a socket may be silent. It exceeds the kernel's longest pause between
	// two retransmissions.
	orphanTime = 3 * time.Minute
	// closeTime is how long Close waits for the kernel's last resets.
	closeTime = time.Second
)

// An Endpoint has the addresses for one IP version.
type Endpoint struct {
	// Own is the gateway's address on the interface, and Neighbour the address of the aliases.
	Own, Neighbour netip.Addr
}

// Config connects a Reflector to its gateway.
type Config struct {
	Port uint16
	// Write writes packets to the interface. They are borrowed for the call.
	Write func(packets [][]byte)
	Log   *slog.Logger

	// Listen and Dial open the host's sockets.
	Listen func(netip.AddrPort) (net.Listener, error)
	Dial   func(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error)
	// HasDescriptors reports whether the process can open n further sockets.
	HasDescriptors func(n int) bool
}

// Sockets turns the host's connections into streams, within a limit on their memory.
type Sockets interface {
	// Reserve sets aside the memory of a connection until release is called. It reports false if there is no room.
	Reserve() (release func(), ok bool)
	// Wrap takes ownership of c. The stream calls closed at the end of its Close.
	Wrap(c net.Conn, closed func()) netstack.Stream
}

// A Reflector holds the aliases of one interface. It is safe for concurrent use.
type Reflector struct {
	cfg Config
	// families has IPv4 and IPv6. An entry is nil until it has been opened.
	families [2]atomic.Pointer[family]

	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu      sync.Mutex // mu guards the fields below, and all flows and sides.
	byAlias map[uint16]*flow
	next    uint16
	sweptAt time.Time
	// pending counts the requests that have not been answered.
	pending int
	// isStarved is set if the file descriptors were short at countedAt.
	isStarved bool
	countedAt time.Time
	// emptied is closed when the last flow has gone. It is nil unless Close waits for that.
	emptied chan struct{}
}

// New returns a Reflector that opens nothing yet.
func New(cfg Config) *Reflector {
	r := &Reflector{cfg: cfg, byAlias: map[uint16]*flow{}, next: rand.N[uint16](aliases)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

func familyIndex(a netip.Addr) int {
	if a.Is4() {
		return 0
	}
	return 1
}

// familyOf returns the open family of an address, or nil. The reflector may be nil.
func (r *Reflector) familyOf(a netip.Addr) *family {
	if r == nil {
		return nil
	}
	return r.families[familyIndex(a)].Load()
}

// IsNeighbour reports whether an address is that of the aliases. The reflector may be nil.
func (r *Reflector) IsNeighbour(a netip.Addr) bool {
	f := r.familyOf(a)
	return f != nil && f.Neighbour == a
}

// add gives a flow its alias, and reports false if there is none left or the reflector is closed. The caller holds mu.
func (r *Reflector) add(f *flow) bool {
	f.lastSeen = time.Now()
	r.sweep(f.lastSeen)
	if len(r.byAlias) == aliases || r.ctx.Err() != nil {
		return false
	}
	for f.alias == 0 || r.byAlias[f.alias] != nil {
		f.alias = firstAlias + r.next
		r.next = (r.next + 1) % aliases
	}
	r.byAlias[f.alias] = f
	if f.side != nil {
		f.side.flows[f.key] = f
	}
	return true
}

// sweep forgets the flows that the kernel has given up without a last packet. The caller holds mu.
func (r *Reflector) sweep(now time.Time) {
	if now.Sub(r.sweptAt) < orphanTime {
		return
	}
	r.sweptAt = now
	for _, f := range r.byAlias {
		if f.state == flowReleased && now.Sub(f.lastSeen) >= orphanTime {
			r.remove(f)
		}
	}
}

// remove forgets a flow, unless that has been done. The caller holds mu.
func (r *Reflector) remove(f *flow) {
	if r.byAlias[f.alias] != f {
		return
	}
	delete(r.byAlias, f.alias)
	if f.side != nil {
		delete(f.side.flows, f.key)
	}
	if r.emptied != nil && len(r.byAlias) == 0 {
		close(r.emptied)
		r.emptied = nil
	}
}

func (r *Reflector) forget(f *flow) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.remove(f)
}

// release records that a flow's socket has been closed.
func (r *Reflector) release(f *flow) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.state = flowReleased
	f.lastSeen = time.Now()
	if f.hasEnded() {
		r.remove(f)
	}
}

// Take readdresses a packet of the host for a neighbour address in place, and returns the side on which it must
// travel on. It returns nil if it has dealt with the packet. The packet is borrowed.
func (r *Reflector) Take(h *ip.Header) *Side {
	socket, alias, ok := layer4.ConnectionOf(h)
	segment := segmentOf(h)
	if !ok || (h.Proto == ip.TCP && segment == nil) {
		return nil
	}
	side, isStray := r.turnOutward(h, socket, alias.Port(), segment)
	if isStray {
		r.resetStray(socket, alias, segment, r.cfg.Write)
	}
	return side
}

// turnOutward is Take without the answer to a packet that has no flow. The segment is nil for an ICMP error.
func (r *Reflector) turnOutward(
	h *ip.Header, socket netip.AddrPort, alias uint16, segment header.TCP,
) (_ *Side, isStray bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.byAlias[alias]
	flags := layer4.TCPFlags(h)

	// The kernel chooses the port of a socket that dials, so the flow learns it from the socket's SYN.
	if f != nil && f.state == flowDialling && !f.socket.IsValid() && isSYN(flags) && socket.Addr() == f.family.Own {
		f.socket = socket
	}
	// Aliases are reused, so the packet may also come from the socket of an earlier flow.
	if f == nil || f.socket != socket {
		return nil, true
	}

	// Until the listener has answered a client, only its SYN-ACK may pass. An ICMP error is about the alias, which the
	// other host does not know, so it never passes.
	if (f.state <= flowAccepting && !r.followAnswer(f, flags)) || segment == nil {
		return nil, false
	}
	if flags.Contains(header.TCPFlagSyn) {
		f.kernelISN = segment.SequenceNumber()
	}
	f.lastSeen = time.Now()
	follow(segment, &f.outward, &f.inward)

	// The kernel's reset is a flow's last packet. A socket that dials, however, also resets a wrong answer to its SYN
	// and then goes on dialling (RFC 9293 section 3.10.7.3).
	if f.hasEnded() || (flags.Contains(header.TCPFlagRst) && f.state != flowDialling) {
		r.remove(f)
	}
	readdress(h, f.local, f.remote)
	return f.side, false
}

// followAnswer takes the host's answer to a SYN, and reports whether it is to be passed on. Anything but a SYN-ACK
// comes from the firewall, which must not refuse a client that packet mode can still serve. The caller holds mu.
func (r *Reflector) followAnswer(f *flow, flags header.TCPFlags) bool {
	if !flags.Contains(header.TCPFlagSyn | header.TCPFlagAck) {
		f.family.noteRejection(f.side == nil)
		return false
	}
	f.family.noteAnswer()
	if f.side == nil {
		return false
	}
	f.state = flowAnswered
	return true
}

func isSYN(flags header.TCPFlags) bool {
	return flags&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) == header.TCPFlagSyn
}

// resetStray answers a segment that has no flow, so that its sender gives the connection up. The segment may be nil.
func (r *Reflector) resetStray(from, to netip.AddrPort, segment header.TCP, write func([][]byte)) {
	if segment != nil && segment.Flags()&(header.TCPFlagAck|header.TCPFlagRst) == header.TCPFlagAck {
		write([][]byte{netstack.AppendReset(nil, to, from, segment.AckNumber())})
	}
}

// Close ends the requests and the listeners. The sockets must have been closed or be about to be. Close then waits
// briefly until their last packets have been passed on, for which the gateway must still be reading from the host.
// The reflector may be nil.
func (r *Reflector) Close() error {
	if r == nil || r.ctx.Err() != nil {
		return nil
	}
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	var errs []error
	for i := range r.families {
		if f := r.families[i].Load(); f != nil {
			errs = append(errs, f.listener.Close())
		}
	}
	r.workers.Wait()
	r.awaitLastPackets()
	return errors.Join(errs...)
}

func (r *Reflector) awaitLastPackets() {
	emptied := make(chan struct{})
	r.mu.Lock()
	isEmpty := len(r.byAlias) == 0
	r.emptied = emptied
	r.mu.Unlock()
	if isEmpty {
		return
	}
	select {
	case <-emptied:
	case <-time.After(closeTime):
	}
}
