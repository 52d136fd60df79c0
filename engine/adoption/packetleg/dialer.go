// Package packetleg connects a site's devices to an adopted server in packet mode, after the site has ended their
// own connections.
//
// A TCP/IP stack dials the server from the device's address and port, so the hub and the server see
// the same addresses as if the device had sent the packets. The gateway's main stack cannot do this,
// because it already has a connection between those addresses, in which it plays the server.
// The package therefore opens a second stack for its first connection, so a site in split mode spends no memory on it.
// In the slim build, the kernel dials instead, through a reflector.
package packetleg

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/split/reflector"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
)

// timeWait is almost zero, so that a device can use its port again. A repeated FIN then gets a reset.
const timeWait = time.Millisecond

// A tcpStack is a [netstack.Stack] or a [reflector.Side].
type tcpStack interface {
	Dial(ctx context.Context, source, server netip.AddrPort) (netstack.Stream, error)
	HasConnection(local, remote netip.AddrPort) bool
	Input(packets [][]byte)
}

// A Dialer holds the stack. It is safe for concurrent use.
type Dialer struct {
	// kernel is used instead of the stack. It is nil unless InKernel has created the Dialer.
	kernel  *reflector.Side
	cfg     netstack.StackConfig
	stack   atomic.Pointer[netstack.Stack]
	started chan struct{}

	mu     sync.Mutex // mu serialises open and Close, and guards closed.
	closed bool
}

// New returns a Dialer whose stack is not open yet.
func New(cfg netstack.StackConfig) *Dialer {
	cfg.TimeWait = timeWait
	return &Dialer{cfg: cfg, started: make(chan struct{})}
}

// InKernel returns a Dialer that uses a side of a reflector instead of a stack.
func InKernel(side *reflector.Side) *Dialer {
	return &Dialer{kernel: side, started: make(chan struct{})}
}

// current returns the stack, or nil if it is not open.
func (d *Dialer) current() tcpStack {
	if d.kernel != nil {
		return d.kernel
	}
	if stack := d.stack.Load(); stack != nil {
		return stack
	}
	return nil
}

func (d *Dialer) open() (tcpStack, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, net.ErrClosed
	}
	if stack := d.current(); stack != nil {
		return stack, nil
	}
	stack, err := netstack.NewStack(d.cfg)
	if err != nil {
		return nil, err
	}
	d.stack.Store(stack)
	close(d.started)
	return stack, nil
}

// Stack returns the stack, or nil if it is not open.
func (d *Dialer) Stack() *netstack.Stack { return d.stack.Load() }

// OpenStack returns the stack, and opens it if necessary. It fails for a Dialer that uses the kernel.
func (d *Dialer) OpenStack() (*netstack.Stack, error) {
	if d.kernel != nil {
		return nil, errors.ErrUnsupported
	}
	if _, err := d.open(); err != nil {
		return nil, err
	}
	return d.Stack(), nil
}

// Dial connects from a client's address and port to a server. It returns [netstack.ErrNoAnswer] while the previous
// connection between them is still closing.
func (d *Dialer) Dial(ctx context.Context, client, server netip.AddrPort) (netstack.Stream, error) {
	stack, err := d.open()
	if err != nil {
		return nil, err
	}
	if stack.HasConnection(client, server) {
		return nil, netstack.ErrNoAnswer
	}
	return stack.Dial(ctx, client, server)
}

// Take delivers a packet from a server to a client to the stack, if the stack has that connection.
// It reports whether it has consumed the packet, which is borrowed for the call.
func (d *Dialer) Take(server, client netip.AddrPort, packet []byte) bool {
	stack := d.current()
	if stack == nil || !stack.HasConnection(client, server) {
		return false
	}
	stack.Input([][]byte{packet})
	return true
}

// Prompt makes the connection from a client to a server send an ACK (RFC 5961 section 4.2), if the stack has it.
func (d *Dialer) Prompt(client, server netip.AddrPort) {
	d.Take(server, client, tcpsegment.AppendSYN(nil, server, client, true))
}

// AwaitStack returns the stack once it is open, or nil if the Dialer was closed without one. The caller must send
// the stack's packets to the hub.
func (d *Dialer) AwaitStack() *netstack.Stack {
	<-d.started
	return d.stack.Load()
}

// Close resets all connections. Further calls do nothing.
func (d *Dialer) Close() error {
	d.mu.Lock()
	stack := d.stack.Load()
	if stack == nil && !d.closed {
		close(d.started)
	}
	d.closed = true
	d.mu.Unlock()
	if stack == nil {
		return nil
	}
	return stack.Close()
}
