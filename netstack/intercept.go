//go:build !slim

package netstack

import (
	"context"
	"errors"
	"io"
	"net/netip"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/internal/stack"
	"sheaf/netstack/tlsproxy"
)

// Intercept makes the stack answer for all addresses, and relay each TCP connection as find says. A connection
// for which find returns nil is refused. The owner is like TerminateConfig.Owner, and the limits are a [Terminator]'s.
//
// Only sheaf itself needs this.
func (s *Stack) Intercept(
	owner func(client netip.Addr) string, find func(client, server netip.AddrPort) *tlsproxy.Interception,
) (io.Closer, error) {
	everything := []netip.Prefix{
		netip.PrefixFrom(netip.IPv4Unspecified(), 0),
		netip.PrefixFrom(netip.IPv6Unspecified(), 0),
	}
	return s.startTerminator(carryover.Adoption, TerminateConfig{Prefixes: everything, Owner: owner},
		func(t *Terminator) stack.ListenConfig {
			return stack.ListenConfig{Serve: func(r *stack.Request) { t.intercept(r, find(r.Addrs())) }}
		})
}

// RelayRequest is like [Stack.Intercept] for one request that has not come through the stack, and shares its limits.
// It refuses the request unless the listener is a result of Intercept, and otherwise returns
// when the connection has ended.
//
// Only sheaf itself needs this.
func RelayRequest(listener io.Closer, r Request, i *tlsproxy.Interception) {
	t, ok := listener.(*Terminator)
	if !ok {
		r.Refuse(errors.ErrUnsupported)
		return
	}
	t.intercept(r, i)
}

// intercept relays one connection until it ends.
func (t *Terminator) intercept(r Request, i *tlsproxy.Interception) {
	if i == nil {
		r.Refuse(system.ECONNREFUSED)
		return
	}
	if i.Ended != nil {
		defer i.Ended()
	}

	var tlsCost int64
	if i.Front != nil {
		tlsCost = 2 * budget.TLSCost // The client's side and the server's side may each need a session.
	}
	ready, share, ok := t.admit(r, tlsCost)
	if !ok {
		i.Report(t.limitError())
		r.Refuse(system.ECONNREFUSED)
		return
	}
	defer share.release()

	ctx, cancel := context.WithCancel(i.Context)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()

	ends, err := t.setUpInterception(ctx, r, i)
	ready()
	if err != nil {
		return
	}

	// The memory for TLS sessions that were not needed is returned.
	share.shrink(max(tlsCost-int64(ends.Sessions)*budget.TLSCost, 0))
	defer context.AfterFunc(ctx, func() {
		ends.Client.Reset()
		ends.Server.Reset()
	})()
	t.splice(r, ends.Client, ends.Server)
}

// setUpInterception dials the server before it answers the request, so that the client sees a failure.
func (t *Terminator) setUpInterception(
	ctx context.Context, r Request, i *tlsproxy.Interception,
) (tlsproxy.Ends, error) {
	wanted, cancel := whileWanted(ctx, r)
	defer cancel()
	dialling, cancel := context.WithTimeout(wanted, t.cfg.Limits.DialTimeout)
	defer cancel()

	conn, err := i.Dial(dialling)
	i.Report(err)
	if err != nil {
		r.Refuse(err)
		return tlsproxy.Ends{}, err
	}

	socket := relay.NewSocket(conn)
	stream, err := r.Accept()
	if err != nil {
		socket.Reset()
		return tlsproxy.Ends{}, err
	}

	from, to := r.Addrs()
	return tlsproxy.Intercept(ctx, i, tlsproxy.Accepted{
		Client:  stream,
		Server:  socket,
		From:    from,
		To:      to,
		Timeout: t.cfg.Limits.Handshake,
	})
}
