//go:build !slim

package netstack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"
	"time"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/internal/stack"
	"sheaf/netstack/tlsproxy"
)

const (
	defaultPending  = 1024
	defaultSessions = 8192
	serverTimeout   = 10 * time.Second
	// A TLS handshake takes three flights and about 5 kB, so 500 at once take 20 s at 1 Mbit/s.
	handshakeTimeout = 30 * time.Second
)

// Listen accepts TCP connections to addresses that the stack does not own, until the result or the
// stack is closed. Closing the stack resets the connections, and waits for cfg.Serve to return.
func (s *Stack) Listen(cfg ListenConfig) (io.Closer, error) {
	if err := checkPrefixes(cfg.Prefixes); err != nil {
		return nil, err
	}

	// The result is not returned directly, because a nil *stack.Listener would make a non-nil io.Closer.
	l, err := s.listen(stack.ListenConfig{
		Prefixes: slices.Clone(cfg.Prefixes),
		Owner:    cfg.Owner,
		Serve:    func(r *stack.Request) { cfg.Serve(r) },
	}, cfg.Limits)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// ServeTLS answers a request of [Stack.Listen], terminates the client's TLS, and relays the decrypted
// bytes until the connection or ctx ends. It calls open for the backend, normally after the handshake,
// with a stream that serves only to reset the client. The front's To and Proxy do not apply.
func (s *Stack) ServeTLS(ctx context.Context, r Request, front *TLSFront, open func(client Stream) (Stream, error)) {
	s.ServeOrPassTLS(ctx, r, front, open, nil)
}

// ServeOrPassTLS is like [Stack.ServeTLS], but relays the clients that the front's Terminates function declines as
// they are, to the stream that pass returns. If pass is nil, that function is not asked.
//
// Only sheaf itself needs this.
func (s *Stack) ServeOrPassTLS(
	ctx context.Context, r Request, front *TLSFront, open, pass func(client Stream) (Stream, error),
) {
	if !s.memory.Admit(budget.TLSCost) {
		r.Refuse(system.ECONNREFUSED)
		return
	}
	defer s.memory.Release(budget.TLSCost)

	ready, ok := reserve(r)
	if !ok {
		r.Refuse(system.ECONNREFUSED)
		return
	}

	client, err := r.Accept()
	if err != nil {
		ready()
		return
	}

	from, to := r.Addrs()
	handshake, cancel := context.WithTimeoutCause(ctx, handshakeTimeout, system.ETIMEDOUT)
	stream := client
	terminates := true
	if pass != nil {
		stream, terminates, err = tlsproxy.Select(handshake, front, client)
	}

	var server relay.End
	switch {
	case err != nil:
	case terminates:
		backend := &tlsproxy.LateBackend{Open: func() (Stream, error) { return open(client) }, Memory: s.memory}
		stream, err = backend.Accept(handshake, front, stream, from, to)
		server = backend
	default:
		server, err = passThrough(client, pass)
	}
	cancel()
	ready()
	if err != nil {
		client.Close()
		return
	}

	defer context.AfterFunc(ctx, server.Reset)()
	s.spliced.Splice(relay.StreamEnd{Stream: stream}, server, hostsLabel)
}

// passThrough opens the server of a client whose TLS is not terminated. If that fails, it resets the client.
func passThrough(client Stream, open func(client Stream) (Stream, error)) (relay.End, error) {
	server, err := open(client)
	if err != nil {
		client.Reset()
	}
	return relay.StreamEnd{Stream: server}, err
}

// listen completes cfg with the limits and the defaults, and starts a listener.
func (s *Stack) listen(cfg stack.ListenConfig, limits Limits) (*stack.Listener, error) {
	limits = limits.withDefaults()
	cfg.Pending = limits.Pending
	cfg.Handshake = limits.Handshake
	if cfg.Owner == nil {
		cfg.Owner = noOwner
	}
	cfg.ErrorSource = func(server netip.Addr) netip.Addr { return cmp.Or(s.first[familyIndex(server)], server) }

	l, err := s.ip.Listen(cfg)
	if overlap, ok := errors.AsType[*stack.OverlapError](err); ok {
		err = fmt.Errorf("terminate %s: %w: %s is terminated already", overlap.Prefix, ErrInUse, overlap.Other)
	}
	return l, err
}

func noOwner(netip.Addr) string { return "" }

func checkPrefixes(prefixes []netip.Prefix) error {
	if len(prefixes) == 0 {
		return fmt.Errorf("terminate: %w: specify the servers' prefixes, such as 10.2.0.0/24", ErrAddress)
	}

	for i, p := range prefixes {
		isUsable := p.IsValid() && p == p.Masked() &&
			!p.Addr().Is4In6() && !p.Addr().IsMulticast() && !p.Addr().IsLoopback()
		if !isUsable {
			return fmt.Errorf("terminate %s: %w: specify the servers' prefixes without host bits, such as 10.2.0.0/24",
				p, ErrAddress)
		}
		if slices.ContainsFunc(prefixes[:i], p.Overlaps) {
			return fmt.Errorf("terminate %s: %w: it overlaps another prefix; remove one", p, ErrAddress)
		}
	}
	return nil
}

func (l Limits) withDefaults() Limits {
	return Limits{
		Pending:     positiveOr(l.Pending, defaultPending),
		Connections: positiveOr(l.Connections, math.MaxInt),
		Sessions:    positiveOr(l.Sessions, defaultSessions),
		DialTimeout: positiveOr(l.DialTimeout, serverTimeout),
		Handshake:   positiveOr(l.Handshake, handshakeTimeout),
		Idle:        positiveOr(l.Idle, idleSession),
	}
}
