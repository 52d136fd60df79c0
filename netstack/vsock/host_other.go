//go:build !linux || slim

package vsock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
)

var errSystem = fmt.Errorf("vsock requires Linux, and is not in the slim build: %w", errors.ErrUnsupported)

// Host is a placeholder, because this build does not support vsock.
type Host struct{}

// NewHost returns a Host whose errors wrap [errors.ErrUnsupported].
func NewHost(*slog.Logger) *Host { return new(Host) }

// Plug fails.
func (*Host) Plug(string, PortConfig) error { return errSystem }

// Unplug fails.
func (*Host) Unplug(string) error { return errSystem }

// Port reports that there is no such port.
func (*Host) Port(string) (PortStatus, bool) { return PortStatus{}, false }

// Listen fails.
func (*Host) Listen(context.Context, Addr) (net.Listener, error) { return nil, errSystem }

// Dial fails.
func (*Host) Dial(context.Context, Addr) (net.Conn, error) { return nil, errSystem }

// Close does nothing.
func (*Host) Close() error { return nil }
