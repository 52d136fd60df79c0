//go:build !slim

package netstack

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"sheaf/netstack/internal/stack"
)

const (
	defaultPending  = 1024
	defaultSessions = 1024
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
	l, err := s.listen(stack.ListenConfig{Prefixes: slices.Clone(cfg.Prefixes), Owner: cfg.Owner, Serve: func(r *stack.Request) { cfg.Serve(r) }}, cfg.Limits)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// listen completes cfg with the limits and the defaults, and starts a listener.
func (s *Stack) listen(cfg stack.ListenConfig, limits Limits) (*stack.Listener, error) {
	limits = limits.withDefaults()
	cfg.Pending, cfg.Handshake = limits.Pending, limits.Handshake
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
		if !p.IsValid() || p != p.Masked() || p.Addr().Is4In6() || p.Addr().IsMulticast() || p.Addr().IsLoopback() {
			return fmt.Errorf("terminate %s: %w: specify the servers' prefixes without host bits, such as 10.2.0.0/24", p, ErrAddress)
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
		Connections: positiveOr(l.Connections, defaultConnections),
		Sessions:    positiveOr(l.Sessions, defaultSessions),
		DialTimeout: positiveOr(l.DialTimeout, serverTimeout),
		Handshake:   positiveOr(l.Handshake, handshakeTimeout),
		Idle:        positiveOr(l.Idle, idleSession),
	}
}
