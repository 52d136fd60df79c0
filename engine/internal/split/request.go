package split

import (
	"context"
	"net"
	"net/netip"
	"time"

	"sheaf/netstack"
)

// A Request is a peer's stream that the gateway connects to its server through a socket of its own. It is a
// [netstack.Request], so the stream passes through no TCP/IP stack.
type Request struct {
	conn           *conn
	client, server netip.AddrPort
	// host is the latest socket to the server, or nil. The peer's lock guards it.
	host hostConn
}

// intercept calls serve once the request has a dial slot.
func (x *Proxy) intercept(r *Request, serve func(*Request)) {
	if err := r.conn.dialInSlot(func(context.Context) error { return nil }); err != nil {
		r.Refuse(err)
		return
	}
	defer context.AfterFunc(x.ctx, r.reset)()
	serve(r)
}

func (r *Request) reset() {
	r.conn.Reset()
	r.conn.peer.mu.Lock()
	host := r.host
	r.conn.peer.mu.Unlock()
	if host != nil {
		host.Reset()
	}
}

// Addrs implements [netstack.Request].
func (r *Request) Addrs() (client, server netip.AddrPort) { return r.client, r.server }

// Accept implements [netstack.Request].
func (r *Request) Accept() (netstack.Stream, error) {
	r.conn.connected()
	return r.conn, nil
}

// Refuse implements [netstack.Request].
func (r *Request) Refuse(reason error) { r.conn.fail(reason) }

// WhileWanted returns a context that also ends if the stream is aborted before it has been accepted.
func (r *Request) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r.conn.cancelOnAbort(cancel)
	return ctx, cancel
}

// Watch makes a new socket the stream's host, and returns the connection to use in its place.
func (r *Request) Watch(c net.Conn) net.Conn {
	var host hostConn
	switch conn := c.(type) {
	case *net.TCPConn:
		s := newSocket(conn)
		host, c = s, s
	case hostState:
		host = foreignHost{conn, netstack.NewSocket(c)}
	default:
		host = foreignHost{unknownState{}, netstack.NewSocket(c)}
	}
	r.conn.peer.mu.Lock()
	defer r.conn.peer.mu.Unlock()
	r.host = host
	return c
}

// Reserve reserves nothing, because the stream has its memory. The caller must call ready after any handshakes, and
// before it relays. Only then does the stream follow its host, because a handshake may replace the socket.
func (r *Request) Reserve() (ready func(), ok bool) {
	return func() {
		c := r.conn
		c.endQuestions()
		c.peer.mu.Lock()
		host, isAborted := r.host, c.core.IsAborted()
		c.peer.mu.Unlock()
		if !isAborted {
			c.attach(host)
		}
	}, true
}

// IsAbandoned reports whether the peer has reset the stream without a byte, although it had the last answer.
func (r *Request) IsAbandoned() bool {
	r.conn.peer.mu.Lock()
	defer r.conn.peer.mu.Unlock()
	return r.conn.stream.WasAbandoned()
}

// A foreignHost is a connection of a network other than the kernel's.
type foreignHost struct {
	hostState
	end *netstack.Socket
}

func (h foreignHost) Reset() { h.end.Reset() }

// unknownState is the state of a connection that does not show its own.
type unknownState struct{}

func (unknownState) Unacknowledged() int                          { return 0 }
func (unknownState) Health() (retransmits, ended bool)            { return false, false }
func (unknownState) SegmentsReceived() uint64                     { return 0 }
func (unknownState) Silence() time.Duration                       { return 0 }
func (unknownState) SendKeepalive()                               {}
func (unknownState) Watch(func())                                 {}
func (unknownState) SetKeepAliveConfig(net.KeepAliveConfig) error { return nil }

// HasDelivered reports whether any of the server's bytes have reached the peer.
func (r *Request) HasDelivered() bool {
	r.conn.peer.mu.Lock()
	defer r.conn.peer.mu.Unlock()
	return r.conn.stream.HasDelivered()
}
