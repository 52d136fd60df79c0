package hosttcp

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"sheaf/engine/split/reflector"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// Without a stack, the hosts' connections end in the kernel, to which a reflector passes their packets.

// A kernelStack is a tcpStack in the kernel.
type kernelStack struct {
	*reflector.Side
	relay *netstack.SocketRelay
}

// Splice implements tcpStack.
func (k kernelStack) Splice(a, b netstack.Stream) { k.relay.SpliceStreams(a, b) }

// Dial implements tcpStack. A connection that the kernel cannot make is left to packet mode, like one without memory.
func (k kernelStack) Dial(ctx context.Context, source, server netip.AddrPort) (netstack.Stream, error) {
	stream, err := k.Side.Dial(ctx, source, server)
	if errors.Is(err, reflector.ErrNoAddress) || system.LacksDescriptors(err) {
		err = errors.Join(err, netstack.ErrFull)
	}
	return stream, err
}

// openKernelStack is like openStack for a reflector.
func (t *Terminator) openKernelStack() {
	side := t.cfg.Reflection.reflector.NewSide(reflector.SideConfig{Sockets: kernelSockets{t}, Serve: t.serve})
	t.tcp = kernelStack{side, t.sockets}
	t.cfg.Reflection.start()
}

// NewDialingSide returns a further side of the reflector, which takes no clients and shares the terminator's memory.
// It returns nil without a reflector.
func (t *Terminator) NewDialingSide() *reflector.Side {
	if t.cfg.Reflection == nil {
		return nil
	}
	return t.cfg.Reflection.reflector.NewSide(reflector.SideConfig{Sockets: kernelSockets{t}})
}

type kernelSockets struct{ owner *Terminator }

// Reserve implements [reflector.Sockets].
func (k kernelSockets) Reserve() (release func(), ok bool) {
	return k.owner.sockets.Release, k.owner.sockets.Admit()
}

// Wrap implements [reflector.Sockets].
func (k kernelSockets) Wrap(c net.Conn, closed func()) netstack.Stream {
	return k.owner.streamOf(NewSocket(c.(*net.TCPConn)), closed)
}

// A socketStream is a socket as a [Stream].
type socketStream struct {
	netstack.Stream
	State
	socket *Socket
	closed func()
}

// streamOf takes ownership of a socket, which is reset if the terminator is closed first.
// It calls closed after its Close.
func (t *Terminator) streamOf(s *Socket, closed func()) *socketStream {
	stop := context.AfterFunc(t.ctx, s.Reset)
	return &socketStream{Stream: t.sockets.Stream(s.end), State: s, socket: s, closed: sync.OnceFunc(func() {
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
