//go:build !linux

package relay

import (
	"context"
	"net"
)

// ListenUnix opens a Unix socket for a [Listener].
func ListenUnix(path string) (net.Listener, error) { return net.Listen("unix", path) }

// stopListening closes the socket, because only Linux can stop listening on one that stays bound.
func (l *Listener) stopListening() { l.listener.Close() }

// startListening opens a new listener.
func (l *Listener) startListening(ctx context.Context) (net.Listener, error) { return l.listen(ctx) }
