//go:build !slim

package netstack

import (
	"context"
	"io"
	"net/netip"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/internal/stack"
	"sheaf/netstack/internal/tlsproxy"
)

// Intercept makes the stack answer for all addresses, and relay each TCP connection as find says. A connection
// for which find returns nil is refused. The owner is like TerminateConfig.Owner, and the limits are a [Terminator]'s.
//
// Deprecated: Only sheaf itself needs this.
func (s *Stack) Intercept(owner func(client netip.Addr) string, find func(client, server netip.AddrPort) *Interception) (io.Closer, error) {
	everything := []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	return s.startTerminator(TerminateConfig{Prefixes: everything, Owner: owner}, func(t *Terminator) stack.ListenConfig {
		return stack.ListenConfig{Serve: func(r *stack.Request) { t.intercept(r, find(r.Addrs())) }}
	})
}

// intercept relays one connection until it ends.
func (t *Terminator) intercept(r *stack.Request, i *Interception) {
	if i == nil {
		r.Refuse(system.ECONNREFUSED)
		return
	}
	var tlsCost int64
	if i.Front != nil {
		tlsCost = 2 * budget.TLSCost
	}
	ready, release, ok := t.admit(r, tlsCost)
	if !ok {
		i.Report(t.limitError())
		r.Refuse(system.ECONNREFUSED)
		return
	}
	defer release()
	ctx, cancel := context.WithCancel(i.Context)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	client, server, err := t.setUpInterception(ctx, r, i)
	ready()
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() {
		client.Reset()
		server.Reset()
	})()
	t.group.Splice(client, server)
}

// setUpInterception dials the server before it answers the request, so that the client sees a failure.
func (t *Terminator) setUpInterception(ctx context.Context, r *stack.Request, i *Interception) (client, server relay.End, err error) {
	wanted, cancel := r.WhileWanted(ctx)
	defer cancel()
	dialling, cancel := context.WithTimeout(wanted, t.cfg.Limits.DialTimeout)
	defer cancel()
	conn, err := i.Dial(dialling)
	i.Report(err)
	if err != nil {
		r.Refuse(err)
		return nil, nil, err
	}
	socket := relay.NewSocket(conn)
	stream, err := r.Accept()
	if err != nil {
		socket.Reset()
		return nil, nil, err
	}
	handshakes, cancel := context.WithTimeoutCause(ctx, t.cfg.Limits.Handshake, system.ETIMEDOUT)
	defer cancel()
	from, to := r.Addrs()
	return tlsproxy.Intercept(handshakes, i, stream, socket, from, to)
}
