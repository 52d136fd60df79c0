package split

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"sheaf/engine/internal/reflector"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// Without a stack, the hosts' connections end in the kernel, to which a reflector passes their packets.

// A kernelStack is a hostStack in the kernel.
type kernelStack struct {
	*reflector.Side
	relay *netstack.SocketRelay
}

// Splice implements hostStack.
func (k kernelStack) Splice(a, b netstack.Stream) { k.relay.SpliceStreams(a, b) }

// Dial implements hostStack. A connection that the kernel cannot make is left to packet mode, like one without memory.
func (k kernelStack) Dial(ctx context.Context, source, server netip.AddrPort) (netstack.Stream, error) {
	stream, err := k.Side.Dial(ctx, source, server)
	if errors.Is(err, reflector.ErrNoAddress) || system.LacksDescriptors(err) {
		err = errors.Join(err, netstack.ErrFull)
	}
	return stream, err
}

// openKernelStack is like openStack for a reflector.
func (x *Proxy) openKernelStack() {
	side := x.cfg.Reflector.NewSide(reflector.SideConfig{Sockets: x.Sockets(), Serve: x.serveClient})
	x.hosts = kernelStack{side, x.sockets}
	x.connect = func(c *conn, client, server netip.AddrPort) {
		// Servers have seen the address of a gateway that has a redirect port, and may have no route to the clients.
		if x.cfg.Redirect != 0 && x.mayDialFromHost(server) {
			x.connectSocket(c, client, server)
		} else {
			x.connectServer(c, client, server)
		}
	}
	x.cfg.OpenReflector()
}

// Sockets returns what a side of the reflector needs. It may be used once the proxy has been started.
func (x *Proxy) Sockets() reflector.Sockets { return kernelSockets{x} }

type kernelSockets struct{ proxy *Proxy }

// Reserve implements [reflector.Sockets].
func (k kernelSockets) Reserve() (release func(), ok bool) {
	return k.proxy.sockets.Release, k.proxy.sockets.Admit()
}

// Wrap implements [reflector.Sockets].
func (k kernelSockets) Wrap(c net.Conn, closed func()) netstack.Stream {
	return k.proxy.streamOf(newSocket(c.(*net.TCPConn)), closed)
}

// A socketStream is a socket as a stream that is also a hostConn.
type socketStream struct {
	netstack.Stream
	hostState
	socket *socket
	closed func()
}

// streamOf takes ownership of a socket, which is reset if the proxy is closed first. It calls closed after its Close.
func (x *Proxy) streamOf(s *socket, closed func()) *socketStream {
	stop := context.AfterFunc(x.ctx, s.Reset)
	return &socketStream{Stream: x.sockets.Stream(s.end), hostState: s, socket: s, closed: sync.OnceFunc(func() {
		stop()
		closed()
	})}
}

// Flush lets the relay deliver the bytes that a reset would discard.
func (s *socketStream) Flush() { s.socket.end.Flush() }

// HasPeerEnded reports whether the host has sent a FIN or a reset, even if bytes before that are still unread.
func (s *socketStream) HasPeerEnded() bool { return s.socket.hasPeerEnded() }

// Close implements [netstack.Stream].
func (s *socketStream) Close() {
	s.Stream.Close()
	s.closed()
}

// A redirectedRequest stands for a client that the kernel has already accepted.
type redirectedRequest struct {
	proxy          *Proxy
	client, server netip.AddrPort
	host           *socket
}

// Addrs implements [netstack.Request].
func (r redirectedRequest) Addrs() (client, server netip.AddrPort) { return r.client, r.server }

// Accept implements [netstack.Request].
func (r redirectedRequest) Accept() (netstack.Stream, error) {
	return r.proxy.streamOf(r.host, func() {}), nil
}

// Refuse implements [netstack.Request].
func (r redirectedRequest) Refuse(error) { r.host.Reset() }
