package reflector

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/system"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
)

const (
	// A SYN that the kernel has not answered is repeated after synInterval. Firewalls limit the rate of SYNs.
	synInterval = 500 * time.Millisecond
	// The listener counts as blocked after testSYNs of the reflector's own without any answer, and is then tested
	// every retestInterval.
	testSYNs       = 6
	retestInterval = 2 * time.Second
	// acceptPause follows an error of Accept, such as EMFILE.
	acceptPause = 50 * time.Millisecond
)

// A family is the listener for one IP version.
type family struct {
	Endpoint
	listener net.Listener
	port     netip.AddrPort

	isBlocked atomic.Bool
	// doubts asks for a test. verdicts has the result of the last SYN, which is true for a SYN-ACK.
	doubts   chan struct{}
	verdicts chan bool
}

// Open starts to listen for one IP version. The host must route the neighbour address into the interface.
func (r *Reflector) Open(e Endpoint) error {
	f := &family{
		Endpoint: e,
		port:     netip.AddrPortFrom(e.Own, r.cfg.Port),
		doubts:   make(chan struct{}, 1),
		verdicts: make(chan bool, 1),
	}
	var err error
	if f.listener, err = r.cfg.Listen(f.port); err != nil {
		return fmt.Errorf("listening on %v: %w", f.port, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		f.listener.Close()
		return net.ErrClosed
	}
	r.families[familyIndex(e.Own)].Store(f)
	r.workers.Go(func() { r.accept(f) })
	r.workers.Go(func() { r.watch(f) })
	return nil
}

// CanAccept reports whether the clients of a server can be given to the kernel. The reflector may be nil.
func (r *Reflector) CanAccept(server netip.Addr) bool {
	f := r.familyOf(server)
	return f != nil && !f.isBlocked.Load() && r.hasDescriptors()
}

// accept passes each new socket to the request that has its alias.
func (r *Reflector) accept(f *family) {
	for r.ctx.Err() == nil {
		c, err := f.listener.Accept()
		if system.LacksDescriptors(err) {
			r.turnAway(f)
		}
		if err != nil {
			lifecycle.Sleep(r.ctx, acceptPause)
			continue
		}
		from, _ := netip.ParseAddrPort(c.RemoteAddr().String())
		if from.Addr() != f.Neighbour || !r.deliver(from.Port(), c) {
			netstack.NewSocket(c).Reset()
		}
	}
}

// deliver reports whether a request has taken a socket.
func (r *Reflector) deliver(alias uint16, c net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.byAlias[alias]
	if f == nil || f.state != flowAnswered {
		return false
	}
	f.state = flowOpen
	f.accepted <- c
	return true
}

func (f *family) noteAnswer() { f.report(true) }

// noteRejection records that the firewall has refused a SYN, which may be that of a test.
func (f *family) noteRejection(isTest bool) {
	if isTest {
		f.report(false)
	} else {
		f.doubt()
	}
}

func (f *family) report(isAnswered bool) {
	select {
	case f.verdicts <- isAnswered:
	default:
	}
}

func (f *family) doubt() {
	select {
	case f.doubts <- struct{}{}:
	default:
	}
}

// watch tests the listener at the start, whenever a client's SYN has got no answer, and for as long as it is blocked.
func (r *Reflector) watch(f *family) {
	for {
		tries := testSYNs
		if f.isBlocked.Load() {
			tries = 1
		}
		isBlocked := !r.test(f, tries)
		if r.ctx.Err() != nil {
			return
		}
		switch wasBlocked := f.isBlocked.Swap(isBlocked); {
		case isBlocked && !wasBlocked:
			r.cfg.Log.Warn("clients use packet mode, because the firewall blocks this port from the tunnel's interface",
				"port", f.port, "fix", "sudo sheaf doctor")
		case wasBlocked && !isBlocked:
			r.cfg.Log.Info("the firewall now accepts this port from the tunnel's interface", "port", f.port)
		}
		if isBlocked {
			lifecycle.Sleep(r.ctx, retestInterval)
			continue
		}
		select {
		case <-f.doubts:
		case <-r.ctx.Done():
			return
		}
	}
}

// test sends SYNs to the listener, and reports whether it answers one of them or that of a client.
func (r *Reflector) test(f *family, tries int) bool {
	t := &flow{family: f, socket: f.port, state: flowAccepting, isn: rand.Uint32()}
	r.mu.Lock()
	isAdded := r.add(t)
	r.mu.Unlock()
	if !isAdded { // A table that is full proves that the listener has worked.
		return true
	}
	defer r.forget(t)
	defer r.cfg.Write([][]byte{netstack.AppendReset(nil, t.aliasEnd(), t.socket, t.isn+1)})
	select {
	case <-f.verdicts: // That was an earlier SYN's.
	default:
	}
	// The kernel also rejects packets for an IPv6 address that it has only just been given, so a test with
	// several SYNs ignores its first rejection.
	ignoresRejection := tries > 1
	for range tries {
		r.cfg.Write([][]byte{tcpsegment.Append(nil, t.aliasEnd().Addr(), t.socket.Addr(), &header.TCPFields{
			SrcPort:    t.alias,
			DstPort:    t.socket.Port(),
			SeqNum:     t.isn,
			DataOffset: header.TCPMinimumSize,
			Flags:      header.TCPFlagSyn,
			WindowSize: 1 << 10,
		})})
		select {
		case isAnswered := <-f.verdicts:
			if isAnswered || !ignoresRejection {
				return isAnswered
			}
			ignoresRejection = false
			lifecycle.Sleep(r.ctx, synInterval)
		case <-time.After(synInterval):
		case <-r.ctx.Done():
			return false
		}
	}
	return false
}
