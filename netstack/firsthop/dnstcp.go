//go:build !slim

package firsthop

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

// Guests retry over TCP after a truncated DNS response (RFC 7766 section 5). Each port that does so gets its own
// TCP/IP stack, so that guests do not compete for its connections or memory.
const (
	tcpConnections = 8 // the limit per guest on established connections, and also on pending ones
	// tcpBuffer is the size per connection and direction. It holds the longest message (RFC 1035 section 4.2.2).
	tcpBuffer = 1 << 16
)

// overTCP handles a TCP packet to the router's DNS port. The first such packet creates the port's stack, which the
// receive goroutine owns and eventually closes.
func (p *port) overTCP(h *ip.Header) {
	if p.stack == nil {
		stack, err := p.newStack()
		if err != nil {
			p.count().unserved.Add(1)
			p.warning.Do(func() { p.router.log.Warn("DNS over TCP", "port", p.name, "err", err) })
			return
		}
		p.stack = stack
		p.working.Go(func() { p.fromStack(stack) })
	}
	p.stack.Input([][]byte{h.Packet})
}

// newStack returns a stack that relays connections from the router's DNS port to the resolvers. If the guests' MTU
// is below the stack's minimum, the guest's MSS option keeps the segments small enough.
func (p *port) newStack() (*netstack.Stack, error) {
	r := p.router
	stack, err := netstack.NewStack(netstack.StackConfig{MTU: max(r.mtu, minMTU6), Buffer: tcpBuffer})
	if err != nil {
		return nil, err
	}
	var own []netip.Prefix
	for _, prefix := range []netip.Prefix{r.prefix4, r.prefix6} {
		if prefix.IsValid() {
			own = append(own, hostPrefix(prefix.Addr()))
		}
	}
	_, err = stack.Terminate(netstack.TerminateConfig{
		Prefixes: own,
		Dial:     r.dns.dialTCP,
		Limits:   netstack.Limits{Pending: tcpConnections, Connections: tcpConnections, DialTimeout: resolverTimeout},
	})
	if err != nil {
		_ = stack.Close()
		return nil, err
	}
	return stack, nil
}

// fromStack sends the stack's output to the guest until the stack is closed.
func (p *port) fromStack(stack *netstack.Stack) {
	bufs := make([][]byte, stack.BatchSize())
	sizes := make([]int, stack.BatchSize())
	for i := range bufs {
		bufs[i] = make([]byte, max(p.router.mtu, minMTU6))
	}
	for {
		n, err := stack.Read(bufs, sizes)
		for i := range n {
			p.answerIP(bufs[i][:sizes[i]])
		}
		if err != nil {
			return
		}
	}
}

// dialTCP connects to the first resolver that accepts. The connection occupies one of the relay's query slots, and
// is refused if none is free.
func (r *relay) dialTCP(ctx context.Context, _ string, _ netip.AddrPort) (net.Conn, error) {
	select {
	case r.slots <- struct{}{}:
	default:
		return nil, system.ECONNREFUSED
	}
	var dialer net.Dialer
	var failed error
	for _, resolver := range r.resolvers {
		conn, err := dialer.DialContext(ctx, "tcp", resolver.String())
		if err == nil {
			return &slotConn{TCPConn: conn.(*net.TCPConn), free: sync.OnceFunc(func() { <-r.slots })}, nil
		}
		failed = err
	}
	<-r.slots
	return nil, failed
}

// A slotConn releases its query slot when it is closed.
type slotConn struct {
	*net.TCPConn
	free func()
}

func (c *slotConn) Close() error {
	defer c.free()
	return c.TCPConn.Close()
}
