package hosttcp

import (
	"net"
	"time"

	"sheaf/netstack"
)

// A Conn is the gateway's end of a host's connection, in the stack or in a socket.
type Conn interface {
	Reset()
	State
}

// A State shows and sets the state of a TCP connection.
type State interface {
	// Unacknowledged returns how many of the bytes that were written the host has not acknowledged.
	Unacknowledged() int
	// Health reports whether bytes are being retransmitted after a timeout, and whether the connection has ended.
	Health() (retransmits, ended bool)
	// SegmentsReceived returns a number that changes with every segment from the host.
	SegmentsReceived() uint64
	// Silence returns the age of the last segment from the host, or 0 if that is unknown.
	Silence() time.Duration
	// SendKeepalive sends a TCP keepalive although bytes are unacknowledged, if that is possible.
	SendKeepalive()
	// Watch calls a function once in another goroutine, at the latest when the last outstanding byte is acknowledged.
	// If the gateway sees the host's packets, Watch also calls it when the connection ends.
	Watch(func())
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// Follow returns the state of a connection that the gateway has dialled, and the connection to use in its place.
func Follow(c net.Conn) (Conn, net.Conn) {
	switch conn := c.(type) {
	case *net.TCPConn:
		s := NewSocket(conn)
		return s, s
	case State:
		return foreignConn{conn, netstack.NewSocket(c)}, c
	}
	return foreignConn{unknownState{}, netstack.NewSocket(c)}, c
}

// The kernel does not signal acknowledgements, so Watch polls the socket.
// The interval doubles between these bounds while the socket's backlog does not change.
const minSocketPoll, maxSocketPoll = 10 * time.Millisecond, time.Second

// A Socket is a [Conn] in the kernel.
type Socket struct {
	*net.TCPConn
	end *netstack.Socket // end is the socket as the relay uses it.

	// The caller of Watch guards these fields.
	poll     *time.Timer
	interval time.Duration
	backlog  int
}

// NewSocket takes ownership of a connection.
func NewSocket(c *net.TCPConn) *Socket {
	s := &Socket{TCPConn: c}
	s.end = netstack.NewSocket(s)
	return s
}

// End returns the socket for a [netstack.SocketRelay].
func (s *Socket) End() *netstack.Socket { return s.end }

// Reset implements [Conn].
func (s *Socket) Reset() { s.end.Reset() }

// SendKeepalive does nothing, because the kernel sends no keepalive while bytes are unacknowledged.
func (s *Socket) SendKeepalive() {}

// Watch implements [State].
func (s *Socket) Watch(f func()) {
	hasElapsed := false
	if s.poll != nil {
		hasElapsed = !s.poll.Stop()
	}
	switch backlog := s.Unacknowledged(); {
	case backlog != s.backlog:
		s.backlog = backlog
		s.interval = minSocketPoll
	case hasElapsed:
		s.interval = min(2*s.interval, maxSocketPoll)
	}
	if s.backlog > 0 {
		s.poll = time.AfterFunc(s.interval, f)
	}
}

// A foreignConn is a connection of a network other than the kernel's.
type foreignConn struct {
	State
	end *netstack.Socket
}

func (c foreignConn) Reset() { c.end.Reset() }

// unknownState is the state of a connection that does not show its own.
type unknownState struct{}

func (unknownState) Unacknowledged() int                          { return 0 }
func (unknownState) Health() (retransmits, ended bool)            { return false, false }
func (unknownState) SegmentsReceived() uint64                     { return 0 }
func (unknownState) Silence() time.Duration                       { return 0 }
func (unknownState) SendKeepalive()                               {}
func (unknownState) Watch(func())                                 {}
func (unknownState) SetKeepAliveConfig(net.KeepAliveConfig) error { return nil }
