//go:build !linux && !slim

package netstack

import (
	"context"
	"net"
)

// pause has the host refuse whoever comes. A socket cannot stop listening here.
func (d *door) pause() { d.listener.Close() }

// resume returns a listener that listens again after pause.
func (d *door) resume(ctx context.Context) (net.Listener, error) { return d.listen(ctx) }
