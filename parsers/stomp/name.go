package stomp

import "sheaf/parsers"

// A Name is a frame's type, its command.
type Name uint8

// These are the commands, and the heart-beat that is sent between frames.
const (
	CONNECT Name = iota + 1
	STOMP        // CONNECT by another name, since 1.1
	CONNECTED
	SEND
	SUBSCRIBE
	UNSUBSCRIBE
	ACK
	NACK
	BEGIN
	COMMIT
	ABORT
	DISCONNECT
	MESSAGE
	RECEIPT
	ERROR
	HeartBeat
)

var names = [...]string{
	"", "CONNECT", "STOMP", "CONNECTED", "SEND", "SUBSCRIBE", "UNSUBSCRIBE", "ACK", "NACK", "BEGIN", "COMMIT",
	"ABORT", "DISCONNECT", "MESSAGE", "RECEIPT", "ERROR", "heart-beat",
}

// String returns the name as the specification writes it.
func (n Name) String() string {
	if int(n) >= len(names) {
		return ""
	}
	return names[n]
}

// classes gives each frame type's batching class.
var classes = [32]parsers.Class{
	CONNECT:    parsers.ClassUrgent,
	STOMP:      parsers.ClassUrgent,
	CONNECTED:  parsers.ClassUrgent,
	DISCONNECT: parsers.ClassUrgent,
	ERROR:      parsers.ClassUrgent,
	HeartBeat:  parsers.ClassHeartbeat,
	ACK:        parsers.ClassAck,
	NACK:       parsers.ClassAck,
	RECEIPT:    parsers.ClassAck,
}

// These select the per-flow counter from which the codec predicts an identifier. Each counter keeps the
// identifier's text prefix and its number independently.
const (
	counterSubscription = 0
	counterReceipt      = 1
	counterMessage      = 2
	counterAck          = 3
)

// Protocol describes STOMP to a Registry.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "stomp",
		Ports:        []uint16{61613},
		SecurePorts:  []uint16{61614, 61617},
		MessageNames: names[:],
		Logins:       parsers.Logins{Has: parsers.LoginTypes(CONNECT, STOMP), Read: readLogin},
		Probe:        Probe,
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id) },
	}
}
