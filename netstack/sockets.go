package netstack

import (
	"net"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/connmem"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// A Socket is a connection of the host, as one end of a relay. Its Reset method may be called at any time.
// It wraps the field Conn, and its other methods are Receive, Send, Flush, CloseWrite, Close and Parts.
//
// Only sheaf itself needs this.
type Socket = relay.Socket

// NewSocket returns the end for c, which it owns from now on.
//
// Only sheaf itself needs this.
func NewSocket(c net.Conn) *Socket { return relay.NewSocket(c) }

// A SocketRelay relays the host's sockets without a [Stack], so the slim build has it too.
//
// Only sheaf itself needs this.
type SocketRelay struct {
	memory  *budget.Budget
	spliced *relay.Group
}

// hostsLabel is that of the relays that the gateway splices itself. Their ends show their addresses.
var hostsLabel = relay.Label{Owner: carryover.Hosts}

// NewSocketRelay returns a relay whose connections may use this many bytes together.
//
// Only sheaf itself needs this.
func NewSocketRelay(memory int64) *SocketRelay {
	b := budget.New(memory, memory)
	return &SocketRelay{memory: b, spliced: &relay.Group{Memory: b}}
}

// SetPool makes the relay share its memory with the rest of a gateway, as StackConfig.Pool does for a
// [Stack]. It must be called before the relay is used.
//
// Only sheaf itself needs this.
func (r *SocketRelay) SetPool(p *connmem.Pool) { r.memory.Pool = p }

// Admit reserves the memory of one connection until Release, and reports whether there was room.
func (r *SocketRelay) Admit() bool { return r.memory.Admit(budget.ConnectionCost) }

// Release returns what Admit has reserved.
func (r *SocketRelay) Release() { r.memory.Release(budget.ConnectionCost) }

// AdmitTLS reserves the memory of one TLS session until release is called, and reports whether there was room.
//
// Only sheaf itself needs this.
func (r *SocketRelay) AdmitTLS() (release func(), ok bool) {
	return func() { r.memory.Release(budget.TLSCost) }, r.memory.Admit(budget.TLSCost)
}

// Splice is like [Stack.Splice].
func (r *SocketRelay) Splice(a *Socket, b Stream) {
	r.spliced.Splice(a, relay.StreamEnd{Stream: b}, hostsLabel)
}

// SpliceSockets is like Splice for two sockets.
func (r *SocketRelay) SpliceSockets(a, b *Socket) { r.spliced.Splice(a, b, hostsLabel) }

// SpliceStreams is like Splice for two streams.
//
// Only sheaf itself needs this.
func (r *SocketRelay) SpliceStreams(a, b Stream) {
	r.spliced.Splice(relay.StreamEnd{Stream: a}, relay.StreamEnd{Stream: b}, hostsLabel)
}

// Stream returns a stream for s, which it owns from now on.
//
// Only sheaf itself needs this.
func (r *SocketRelay) Stream(s *Socket) Stream { return relay.NewSocketStream(s, r.memory) }

// Relays returns those that are running.
//
// Only sheaf itself needs this.
func (r *SocketRelay) Relays() []*Relay { return r.spliced.Relays() }
