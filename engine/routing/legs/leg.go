package legs

import (
	"sheaf/engine/split"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways/dialogue"
	"sheaf/netstack"
)

// This file has the three kinds of [pathrace.Leg].

// A tcpLeg is a TCP connection, on the direct path or in packet mode.
type tcpLeg struct {
	tcpConn
	passthrough
}

type tcpConn interface {
	netstack.Stream
	Flush()
	Unacknowledged() int
}

func (tcpLeg) KeepsOrder() bool { return false }

// Attach does nothing, because TCP does not depend on the state of the client's connection.
func (tcpLeg) Attach(hosttcp.Conn) {}

// A streamLeg is a stream of split mode.
type streamLeg struct {
	split.Leg
	splitMode
	passthrough
}

// A keylessLeg is a stream of split mode for which the site may terminate the client's TLS.
type keylessLeg struct {
	*keyless.Conn
	splitMode
}

// splitMode has the methods that the legs of split mode share.
type splitMode struct{}

func (splitMode) KeepsOrder() bool { return true }

// Flush returns at once, because the reset of a stream follows its bytes.
func (splitMode) Flush() {}

// passthrough has the methods of a leg that terminates no TLS.
type passthrough struct{}

func (passthrough) ShowContent(*dialogue.Watcher) {}
func (passthrough) IsComputing() bool             { return false }
