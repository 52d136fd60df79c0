package hosttcp

import (
	"context"

	"sheaf/netstack"
)

// The interfaces of package netstack are public, and cannot gain methods. This file adds those that the gateway
// depends on. The conversions have no fallback, so a connection that lacks a method fails at once, and not silently.

// A Stream is a host's TCP connection that ends in the gateway.
type Stream interface {
	netstack.Stream
	State
	// Flush waits until a reset would discard none of the bytes that were sent.
	Flush()
	// HasPeerEnded reports whether the host has sent a FIN or a reset, even if bytes before that are still unread.
	HasPeerEnded() bool
}

// A Request is a client's attempt to connect to a [Terminator].
type Request interface {
	netstack.Request
	// WhileWanted returns a context that also ends when the client gives the attempt up, or begins another from the
	// same port.
	WhileWanted(context.Context) (context.Context, context.CancelFunc)
}

// Accept completes the connection of a request.
func Accept(r Request) (Stream, error) { return AsStream(r.Accept()) }

// AsStream converts the result of a call with which a stack or a reflector has dialled or accepted a connection.
func AsStream(s netstack.Stream, err error) (Stream, error) {
	if err != nil {
		return nil, err
	}
	return s.(Stream), nil
}

var _ Stream = (*socketStream)(nil)
