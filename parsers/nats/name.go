package nats

import "sheaf/parsers"

// A Name is a message's type, its operation.
type Name uint8

// The operations.
const (
	INFO Name = iota + 1
	CONNECT
	PUB
	HPUB
	SUB
	UNSUB
	MSG
	HMSG
	PING
	PONG
	OK
	ERR
)

var names = [...]string{
	"", "INFO", "CONNECT", "PUB", "HPUB", "SUB", "UNSUB", "MSG", "HMSG", "PING", "PONG", "+OK", "-ERR",
}

// String returns the name as the protocol writes it.
func (n Name) String() string {
	if int(n) >= len(names) {
		return ""
	}
	return names[n]
}

// classes gives each message type's batching class.
var classes = [16]parsers.Class{
	INFO:    parsers.ClassUrgent,
	CONNECT: parsers.ClassUrgent,
	PING:    parsers.ClassPing,
	PONG:    parsers.ClassPong,
	OK:      parsers.ClassAck,
	ERR:     parsers.ClassUrgent,
}

// These select the per-flow counter from which the codec predicts a number. A one-bit hash of the subject chooses
// between the two sid counters, which is usually enough for a flow with several subscriptions.
const (
	counterSID      = 0
	counterOtherSID = 1
	counterSequence = 2 // an inbox's request number, or a JetStream consumer sequence
	counterPending  = 3
)

// These select the per-flow slot from which the codec predicts a text field.
const (
	textSID      = 0
	textInbox    = 1
	textConsumer = 2
)

// Protocol describes NATS to a Registry.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "nats",
		Ports:        []uint16{4222, 7422}, // The second is for leaf nodes.
		MessageNames: names[:],
		Logins:       parsers.Logins{Has: parsers.LoginTypes(CONNECT), Read: readLogin},
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
