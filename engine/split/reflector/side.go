package reflector

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

// ErrNoAddress means that the interface has no address of a connection's IP version.
var ErrNoAddress = errors.New("the tunnel's interface has no address of that IP version")

// SideConfig describes a [Side].
type SideConfig struct {
	Sockets Sockets
	// Serve answers a client's request, in a goroutine of its own. If it is nil, the side takes no clients.
	Serve func(netstack.Request)
}

// A Side holds the connections with the hosts in one direction, as one TCP/IP stack would. Two sides may have
// the same addresses and ports in opposite roles.
type Side struct {
	reflector *Reflector
	cfg       SideConfig
	flows     map[key]*flow
}

// NewSide returns a side without connections. Those of a side with clients must be behind the interface.
func (r *Reflector) NewSide(cfg SideConfig) *Side {
	return &Side{reflector: r, cfg: cfg, flows: map[key]*flow{}}
}

// HasConnection reports whether the kernel has a TCP connection, including one that is still opening or closing.
func (s *Side) HasConnection(local, remote netip.AddrPort) bool {
	s.reflector.mu.Lock()
	defer s.reflector.mu.Unlock()
	f := s.flows[key{local, remote}]
	return f != nil && f.state != flowHeld
}

// copies holds the buffers in which packets are readdressed.
var copies = sync.Pool{New: func() any { return new(packetCopy) }}

type packetCopy struct {
	bytes []byte
	batch [1][]byte
}

// Input passes the other hosts' packets to the kernel. They are borrowed until it returns.
func (s *Side) Input(packets [][]byte) {
	c := copies.Get().(*packetCopy)
	defer copies.Put(c)
	for _, packet := range packets {
		c.bytes = append(c.bytes[:0], packet...)
		var h ip.Header
		if h.Parse(c.bytes) == nil && s.input(&h) {
			c.batch[0] = c.bytes
			s.reflector.cfg.Write(c.batch[:])
		}
	}
}

// input readdresses a packet in place, and reports whether it is for the kernel.
func (s *Side) input(h *ip.Header) bool {
	remote, local, ok := layer4.ConnectionOf(h)
	segment := segmentOf(h)
	if !ok || (h.Proto == ip.TCP && segment == nil) {
		return false
	}
	isForKernel, isStray := s.turnInward(h, key{local, remote}, segment)
	if isStray && s.cfg.Serve != nil {
		s.reflector.resetStray(remote, local, segment, s.reflector.cfg.Write)
	}
	return isForKernel
}

// turnInward is input without the answer to a packet that has no flow. The segment is nil for an ICMP error.
func (s *Side) turnInward(h *ip.Header, k key, segment header.TCP) (isForKernel, isStray bool) {
	r := s.reflector
	r.mu.Lock()
	defer r.mu.Unlock()
	f := s.flows[k]
	flags := layer4.TCPFlags(h)
	switch {
	case f == nil && isSYN(flags):
		s.hold(k, h, segment)
		return false, false
	case f == nil, !f.socket.IsValid():
		return false, f == nil
	case f.state <= flowAnswered && hasLeft(f, segment):
		f.abandon()
		return false, false
	case f.state == flowHeld:
		return false, false
	}
	if segment != nil {
		f.lastSeen = time.Now()
		f.isReset = f.isReset || flags.Contains(header.TCPFlagRst)
		follow(segment, &f.inward, &f.outward)
	}
	if f.hasEnded() {
		r.remove(f)
	}
	readdress(h, f.aliasEnd(), f.socket)
	return true, false
}

// hasLeft reports whether a client's segment shows that it has given its attempt up, or has begun another from the
// same port. The segment may be nil.
func hasLeft(f *flow, segment header.TCP) bool {
	switch {
	case segment == nil:
		return false
	case isSYN(segment.Flags()):
		return segment.SequenceNumber() != f.isn
	}
	return segment.Flags().Contains(header.TCPFlagRst) && segment.SequenceNumber() == f.isn+1
}

// hold begins a request for a client's SYN. Past a limit it does nothing, and the client repeats its SYN. The caller
// holds the reflector's lock.
func (s *Side) hold(k key, h *ip.Header, syn header.TCP) {
	r := s.reflector
	family := s.reflector.familyOf(k.local.Addr())
	if s.cfg.Serve == nil || family == nil || r.pending == maxPending {
		return
	}
	f := &flow{key: k, side: s, family: family, socket: family.port, isn: syn.SequenceNumber()}
	if !r.add(f) {
		return
	}
	request := newRequest(f, slices.Clone(h.Packet))
	r.pending++
	r.workers.Go(func() { s.cfg.Serve(request) })
}

// Dial opens a TCP connection from any address and port.
func (s *Side) Dial(ctx context.Context, source, server netip.AddrPort) (netstack.Stream, error) {
	r := s.reflector
	family := s.reflector.familyOf(server.Addr())
	if family == nil {
		return nil, ErrNoAddress
	}
	release, ok := s.cfg.Sockets.Reserve()
	if !ok {
		return nil, netstack.ErrFull
	}
	f := &flow{key: key{source, server}, side: s, family: family, state: flowDialling}
	if err := s.addDial(f); err != nil {
		release()
		return nil, err
	}
	c, err := r.cfg.Dial(ctx, family.Own, f.aliasEnd())
	if err != nil {
		release()
		r.forget(f)
		return nil, err
	}
	r.mu.Lock()
	f.state = flowOpen
	r.mu.Unlock()
	return s.cfg.Sockets.Wrap(c, func() {
		release()
		r.release(f)
	}), nil
}

func (s *Side) addDial(f *flow) error {
	s.reflector.mu.Lock()
	defer s.reflector.mu.Unlock()
	switch {
	case s.flows[f.key] != nil:
		return system.EADDRINUSE
	case !s.reflector.add(f):
		return netstack.ErrFull
	}
	return nil
}
