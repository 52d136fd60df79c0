//go:build !slim

package netstack

import (
	"context"
	"net/netip"
)

// Try opens a TCP connection from one of the stack's addresses and closes it at once.
func (s *Stack) Try(ctx context.Context, source netip.Addr, to netip.AddrPort) error {
	c, err := s.dialStack(ctx, source, to)
	if err == nil {
		c.close()
	}
	return err
}
