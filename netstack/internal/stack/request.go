package stack

import (
	"context"
	"errors"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip"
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
	client   *pendingClient
	syn      *tcp.ForwarderRequest
	account  *account
	conn     *conn // Accept sets conn.
	reserved bool  // The caller of Reserve decides when the client stops being pending.
}

// Addrs implements relay.Request.
func (r *Request) Addrs() (client, server netip.AddrPort) { return r.flow.remote, r.flow.local }

// WhileWanted returns a context that also ends when the client abandons this attempt for a new one from the
// same port. The new attempt waits until this one is answered, and the client sees nothing of that answer.
func (r *Request) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(r.client.wanted, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (r *Request) isAbandoned() bool { return r.client.wanted.Err() != nil }

// Reserve sets aside the connection's memory ahead of Accept, and reports whether there was room.
// If so, the client counts as pending until ready is called, which must follow Accept or Refuse.
// This lets the limit on pending clients cover a TLS handshake.
func (r *Request) Reserve() (ready func(), ok bool) {
	r.account = r.listener.stack.accounts.open(budget.ConnectionCost)
	r.reserved = r.account != nil
	return func() { r.listener.removePending(r.flow) }, r.reserved
}

// Accept implements relay.Request. It sends the SYN-ACK and waits for the client's ACK. If the
// budget is full, it refuses the client.
func (r *Request) Accept() (relay.Stream, error) {
	s := r.listener.stack
	if r.isAbandoned() {
		r.Refuse(relay.ErrNoAnswer)
		return nil, system.ECONNRESET
	}
	if r.account == nil {
		r.account = s.accounts.open(budget.ConnectionCost)
		if r.account == nil {
			r.Refuse(system.ECONNREFUSED)
			return nil, budget.ErrFull
		}
	}
	r.account.nic = r.listener.takeNIC(r.client)
	r.account.watch(r.flow)
	queue := new(waiter.Queue)
	ep, err := r.handshake(queue)
	r.complete(false)
	if err != nil {
		r.account.close()
		return nil, stackError(err)
	}
	r.account.attach(ep)
	r.conn = s.newConn(ep, queue, r.account)
	return r.conn, nil
}

// HasPeerEnded implements relay.Origin for a request that has been accepted.
func (r *Request) HasPeerEnded() bool { return r.conn.HasPeerEnded() }

// handshake creates the endpoint. It gives up if the client is too slow or abandons the attempt.
func (r *Request) handshake(queue *waiter.Queue) (tcpip.Endpoint, tcpip.Error) {
	ctx, cancel := context.WithTimeout(r.client.wanted, r.listener.cfg.Handshake) // gVisor would wait two minutes.
	defer cancel()
	aborted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(aborted)
		if ep := r.listener.stack.findTCP(r.flow); ep != nil {
			ep.Abort()
		}
	})
	ep, err := r.syn.CreateEndpoint(queue)
	if !stop() {
		<-aborted // Otherwise the abort could hit the client's next attempt.
	}
	if err == nil {
		r.listener.accepted(r.client)
	}
	return ep, err
}

// Refuse implements relay.Request. It sends a reset, nothing, or an ICMP host unreachable as a router would.
func (r *Request) Refuse(reason error) {
	if r.account != nil {
		r.account.close()
	}
	if r.isAbandoned() { // The client could take the answer for that to its new attempt.
		reason = relay.ErrNoAnswer
	}
	refused := errors.Is(reason, system.ECONNREFUSED)
	if l := r.listener; !refused && !errors.Is(reason, relay.ErrNoAnswer) {
		if p := packet.AppendUnreachable(nil, r.client.quote, packet.NoHost,
			l.cfg.ErrorSource(r.flow.local.Addr())); p != nil {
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
