// Package directreset lets the gateway ask its TUN interface to reset a client's direct connection at the server.
//
// Every exported method of that interface belongs to the public API, which this operation must not. The interface
// therefore embeds a [Sender], which has no exported method, and the gateway calls [Send].

package tun

import "net/netip"

// A Conn is a TCP connection that a client has opened without steering.
type Conn struct {
	// Client is the address by which the host routes the connection's packets.
	Client netip.Addr
	// Source is the address and port with which those packets leave the host, after any NAT.
	Source, Server netip.AddrPort
	// Next and Acked are the sequence numbers that the server and the client expect.
	Next, Acked uint32
}

// A Sender makes the type that embeds it an [Interface].
type Sender struct{ send func(Conn) error }

// NewSender returns a Sender that sends its resets with the given function.
func NewSender(send func(Conn) error) Sender { return Sender{send} }

func (s Sender) sender() Sender { return s }

// An Interface is a network interface that can send resets along the host's own routes.
type DirectresetInterface interface{ sender() Sender }

// Send resets the server's end of a connection, along the route that the client's own packets would take.
// It sends nothing if it cannot be sure of that route, or if the kernel refuses.
func Send(via DirectresetInterface, c Conn) error { return via.sender().send(c) }
