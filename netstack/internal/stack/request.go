package stack

import (
	"errors"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/packet"
	"sheaf/netstack/internal/relay"
)

// A Request is a SYN that has not been answered yet. It implements relay.Request.
type Request struct {
	listener *Listener
	flow     flow
	syn      *tcp.ForwarderRequest
	account  *account
	reserved bool // The caller of Reserve decides when the client stops being pending.
}

// Addrs implements relay.Request.
func (r *Request) Addrs() (client, server netip.AddrPort) { return r.flow.remote, r.flow.local }

// Reserve sets aside the connection's memory ahead of Accept, and reports whether there was room.
// If so, the client counts as pending until ready is called, which must follow Accept or Refuse.
// This lets the limit on pending clients cover a TLS handshake.
func (r *Request) Reserve() (ready func(), ok bool) {
	r.account = r.listener.stack.accounts.open()
	r.reserved = r.account != nil
	return func() { r.listener.removePending(r.flow) }, r.reserved
}

// Accept implements relay.Request. It sends the SYN-ACK and waits for the client's ACK. If the
// budget is full, it refuses the client.
func (r *Request) Accept() (relay.Stream, error) {
	s := r.listener.stack
	if r.account == nil {
		r.account = s.accounts.open()
		if r.account == nil {
			r.Refuse(system.ECONNREFUSED)
			return nil, budget.ErrFull
		}
	}
	r.account.nic = r.listener.takeNIC(r.flow)
	r.account.watch(r.flow)
	deadline := time.AfterFunc(r.listener.cfg.Handshake, func() { // gVisor would wait two minutes.
		if ep := s.findTCP(r.flow); ep != nil {
			ep.Abort()
		}
	})
	queue := new(waiter.Queue)
	ep, err := r.syn.CreateEndpoint(queue)
	deadline.Stop()
	r.complete(false)
	if err != nil {
		r.account.close()
		return nil, stackError(err)
	}
	r.account.attach(ep)
	return newConn(ep, queue, r.account), nil
}

// Refuse implements relay.Request. It sends a reset, nothing, or an ICMP host unreachable as a router would.
func (r *Request) Refuse(reason error) {
	if r.account != nil {
		r.account.close()
	}
	refused := errors.Is(reason, system.ECONNREFUSED)
	if l := r.listener; !refused && !errors.Is(reason, relay.ErrNoAnswer) {
		l.mu.Lock()
		quote := l.pending[r.flow].quote
		l.mu.Unlock()
		if p := packet.AppendUnreachable(nil, quote, packet.NoHost, l.cfg.ErrorSource(r.flow.local.Addr())); p != nil {
			l.stack.emit(p)
		}
	}
	r.complete(refused)
}

func (r *Request) complete(sendReset bool) {
	r.syn.Complete(sendReset)
	if !r.reserved {
		r.listener.removePending(r.flow)
	}
}
