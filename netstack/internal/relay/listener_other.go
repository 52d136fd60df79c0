//go:build !linux

package relay

import (
	"context"
	"net"
)

// stopListening has the host refuse whoever comes. A socket cannot stop listening here.
func (l *Listener) stopListening() { l.listener.Close() }

// startListening returns a listener that listens again after stopListening.
func (l *Listener) startListening(ctx context.Context) (net.Listener, error) { return l.listen(ctx) }
