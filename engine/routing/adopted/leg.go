package adopted

import (
	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/split"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways/dialogue"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

// This file has the kinds of [pathrace.Leg].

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

func (l tcpLeg) Parts() []carryover.Part { return carryover.PartsOf(l.tcpConn) }

// Attach does nothing, because TCP does not depend on the state of the client's connection.
func (tcpLeg) Attach(hosttcp.Conn) {}

// A streamLeg is a stream of split mode.
type streamLeg struct {
	split.Leg
	splitMode
	passthrough
}

func (l streamLeg) Parts() []carryover.Part { return carryover.PartsOf(l.Leg) }

// A keylessLeg is a stream of split mode for which the site may terminate the client's TLS.
type keylessLeg struct {
	*keyless.Conn
	splitMode
}

func (l keylessLeg) Parts() []carryover.Part { return carryover.PartsOf(l.Conn) }

// A resumedLeg is a leg of the gateway's previous process. If the site terminates the client's TLS, that now lies on
// the client's end of the relay.
type resumedLeg struct {
	pathrace.Stream
	passthrough
	end netstack.ResumedEnd
}

// Resume returns the leg for the server's end of a resumed relay.
func Resume(end netstack.ResumedEnd) pathrace.Leg {
	return resumedLeg{Stream: end.Stream.(pathrace.Stream), end: end}
}

func (l resumedLeg) Parts() []carryover.Part { return carryover.PartsOf(l.Stream) }

// Attach does nothing, because a resumed stream is already attached.
func (resumedLeg) Attach(hosttcp.Conn) {}

func (l resumedLeg) KeepsOrder() bool {
	_, isStream := l.end.Base.(split.Leg)
	return isStream
}

func (l resumedLeg) Unacknowledged() int {
	switch base := l.end.Base.(type) {
	case split.Leg:
		return l.end.Owed() + base.Unacknowledged()
	case tcpConn:
		return l.end.Owed() + base.Unacknowledged()
	}
	return 0 // The connection has ended.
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
