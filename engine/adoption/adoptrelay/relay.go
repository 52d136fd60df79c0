package adoptrelay

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"

	"sheaf/engine/packet/layer4"
	"sheaf/engine/split"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
	"sheaf/parsers/ip"
)

// A relay holds the stack in which the devices' connections end. It is opened for the first server that needs it.
type relay struct {
	stack atomic.Pointer[netstack.Stack]
	// listener is set before stack is.
	listener io.Closer
	started  chan struct{}
	closed   bool // The hub's lock guards closed.
}

// openStack opens the stack, unless it is open. The caller holds mu.
func (h *Hub) openStack() error {
	if h.relay.closed {
		return net.ErrClosed
	}
	if h.relay.stack.Load() != nil {
		return nil
	}
	stack, err := netstack.NewStack(h.cfg.Stack)
	if err != nil {
		return err
	}
	if h.relay.listener, err = stack.Intercept(h.cfg.Owner, h.intercept); err != nil {
		return errors.Join(err, stack.Close())
	}
	h.relay.stack.Store(stack)
	close(h.relay.started)
	return nil
}

// AwaitStack returns the stack once it is open, or nil if the hub was closed without one. The caller must
// send the stack's packets to the sites.
func (h *Hub) AwaitStack() *netstack.Stack {
	<-h.relay.started
	return h.relay.stack.Load()
}

// Close resets all connections. Further calls do nothing.
func (h *Hub) Close() error {
	h.mu.Lock()
	stack := h.relay.stack.Load()
	if stack == nil && !h.relay.closed {
		close(h.relay.started)
	}
	h.relay.closed = true
	h.mu.Unlock()
	if stack == nil {
		return nil
	}
	if netstack.HasStack {
		defer h.proofs.Save()
	}
	return stack.Close()
}

// Divert consumes the packets of the relayed connections. It returns the others in order, reusing the slice.
// The packets are borrowed until it returns. The hub may be nil.
func (h *Hub) Divert(packets [][]byte) [][]byte {
	if h == nil || h.relay.stack.Load() == nil {
		return packets
	}
	stack := h.relay.stack.Load()
	others := packets[:0]
	var header ip.Header
	for i, p := range packets {
		if header.Parse(p) == nil && h.takes(stack, &header) {
			stack.Input(packets[i : i+1])
		} else {
			others = append(others, p)
		}
	}
	return others
}

// takes reports whether a packet is for the stack. After a server has been given back, the stack takes only the packets
// of its remaining connections, because the site may also reach the server without adoption.
func (h *Hub) takes(stack *netstack.Stack, header *ip.Header) bool {
	client, server, _ := layer4.ConnectionOf(header)
	g := h.grantFor(client, server)
	if g == nil {
		return false
	}
	t := g.target.Load()
	// The host still has the connections from before the hub had a certificate.
	mayEndHostConnection := t.isOnHost && isReset(header)
	return (t.isRelayed && !g.hasEnded() && !mayEndHostConnection) || stack.HasConnection(server, client)
}

func (h *Hub) grantFor(client, server netip.AddrPort) *grant {
	if !server.IsValid() {
		return nil
	}
	if site := h.cfg.SiteOf(client.Addr()); site != nil {
		return site.find(server)
	}
	return nil
}

// A Stream is a site's stream to an adopted server, which has yet to be connected.
type Stream interface {
	netstack.Request
	tlsterm.Asker
	// Context ends when the gateway stops waiting for the stream.
	Context() context.Context
	// DialAsClient connects to a server from the address and port of the stream's client.
	DialAsClient(ctx context.Context, server netip.AddrPort) (net.Conn, error)
	// Watch is called for each socket to the server, and returns the connection to use in its place.
	Watch(net.Conn) net.Conn
}

// TakesStream reports whether the hub relays a client's stream directly to a socket. The stream then reflects the state
// of the server's own connection, which a TCP/IP stack in between would hide.
func (h *Hub) TakesStream(client, server netip.AddrPort) bool {
	g := h.grantFor(client, server)
	return g != nil && !g.hasEnded() && g.target.Load().isRelayed
}

// DialsAsClient implements [split.Interceptor].
func (h *Hub) DialsAsClient(client, server netip.AddrPort) (backend netip.AddrPort, ok bool) {
	g := h.grantFor(client, server)
	if g == nil {
		return backend, false
	}
	t := g.target.Load()
	return t.backend, t.dialsAsDevice
}

// Relay implements [split.Interceptor].
func (h *Hub) Relay(r *split.Request) { h.RelayStream(r) }

// RelayStream relays a stream that TakesStream has accepted, until it ends.
func (h *Hub) RelayStream(s Stream) {
	client, server := s.Addrs()
	i := h.interceptFor(client, server, s)
	if i != nil {
		// A reset of the stream does not interrupt the hub's second attempt to connect to the server.
		var cancel context.CancelFunc
		i.Context, cancel = context.WithCancel(i.Context)
		defer cancel()
		defer context.AfterFunc(s.Context(), cancel)()
		dial := i.Dial
		if backend, ok := h.DialsAsClient(client, server); ok {
			// A retry from the hub's address would evade a ban of the device's address.
			dial = func(ctx context.Context) (net.Conn, error) { return s.DialAsClient(ctx, backend) }
		}
		i.Dial = func(ctx context.Context) (net.Conn, error) {
			c, err := dial(ctx)
			if err != nil {
				return nil, err
			}
			return s.Watch(c), nil
		}
	}
	netstack.RelayRequest(h.relay.listener, s, i)
}

// intercept says how a new connection in the stack is relayed.
func (h *Hub) intercept(client, server netip.AddrPort) *tlsproxy.Interception {
	return h.interceptFor(client, server, nil)
}

// interceptFor says how a new connection is relayed. asker is nil unless the connection is a stream of split mode.
func (h *Hub) interceptFor(client, server netip.AddrPort, asker tlsterm.Asker) *tlsproxy.Interception {
	g := h.grantFor(client, server)
	if g == nil || g.hasEnded() || !g.target.Load().isRelayed {
		return nil
	}
	t := g.target.Load()
	i := &tlsproxy.Interception{
		Context: g.ctx,
		Dial:    func(ctx context.Context) (net.Conn, error) { return h.cfg.Network.Dial(ctx, t.backend.String()) },
		Report: func(err error) {
			first := t.entry.outcomes.count(server, err)
			if first != nil {
				h.cfg.Log.Warn("cannot connect to an adopted server",
					"server", t.entry.server, "client", client, "err", first)
			}
		},
	}
	if device := h.deviceOf(g, client, asker); t.standIn != nil && device != nil {
		t.standIn.Prepare(i, device)
	}
	return i
}

// deviceOf describes a client to the stand-in of a grant's server. It returns nil if the site has been removed.
func (h *Hub) deviceOf(g *grant, client netip.AddrPort, asker tlsterm.Asker) *tlsterm.Device {
	proved := g.site.proofs.Load()
	if proved == nil {
		return nil
	}
	return &tlsterm.Device{
		Address: client.Addr(), Dialled: g.server.Addr(), Site: &g.tls, Proofs: proved, Asker: asker,
		CheckSigning: func(leaf *x509.Certificate) error { return g.site.checkSigning(g.target.Load(), leaf) },
		DialServer: func(ctx context.Context) (net.Conn, error) {
			return h.cfg.Network.Dial(ctx, g.target.Load().backend.String())
		},
	}
}
