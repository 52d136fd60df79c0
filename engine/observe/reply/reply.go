// Package reply reads what a server answers to a login of MQTT, NATS, AMQP or STOMP, or to a WebSocket upgrade.
// Adoption uses the replies to choose a device's way, and doctor uses them to say who gets in.
//
// [ProtocolOf] recognises a client's first bytes, and [Protocol.Judge] reads a response that the caller has buffered.
// A [Reader] does both for the bytes of a connection as they arrive.
//
// A server's own words never leave the package, because they may repeat a password or a token. A [Reason] has only
// numbers.
//
// The package has no goroutine, clock or I/O.
package reply

import "bytes"

// A Protocol is a protocol whose replies can be read.
type Protocol uint8

// These are the protocols.
const (
	Unknown Protocol = iota
	MQTT
	NATS
	AMQP09
	AMQP10
	STOMP
	WebSocket
)

// ProtocolOf returns the protocol with which a client's first bytes begin.
func ProtocolOf(request []byte) Protocol {
	switch {
	case len(request) == 0:
		return Unknown
	case isMQTT(request):
		return MQTT
	case isNATS(request):
		return NATS
	case isSTOMP(request):
		return STOMP
	case bytes.HasPrefix(request, []byte("GET /")):
		return WebSocket
	}
	return amqpVersionOf(request)
}

// A Kind classifies a server's response, as far as the response has arrived.
type Kind uint8

// These are the kinds.
const (
	Pending Kind = iota
	Accepts
	// Denies refuses the user name or the password, and Rejects refuses the client for any other reason.
	Denies
	Rejects
	// Opens accepts a WebSocket, or a connection of AMQP 1.0. A refusal may still follow.
	Opens
	// Foreign is a response that does not belong to the protocol.
	Foreign
)

// A Reason says why a server has refused something. The zero value means that it has given no reason.
type Reason struct {
	Protocol Protocol
	// Code is a reason code of MQTT, a reply code of AMQP 0-9-1, a SASL code of AMQP 1.0, or one of this package's
	// constants for NATS. For WebSocket, it is an HTTP status, or from [FirstCloseCode] on the code of a Close frame.
	Code uint16
}

// IsZero reports whether the server has given no reason.
func (r Reason) IsZero() bool { return r == Reason{} }

// A Reply is what one message of a server says about a login.
type Reply struct {
	Kind   Kind
	Reason Reason
}

// IsRefusal reports whether the server has turned the client away.
func (r Reply) IsRefusal() bool { return r.Kind == Denies || r.Kind == Rejects }

// Next reads the server's message at the start of b, which is borrowed for the call. If the reply is Pending or Opens,
// n is the message's length, or zero if the message is incomplete.
func (p Protocol) Next(b []byte) (_ Reply, n int) {
	if len(b) == 0 {
		return Reply{}, 0
	}
	switch p {
	case MQTT:
		return nextMQTT(b), 0
	case NATS:
		return nextNATS(b)
	case AMQP09:
		return nextAMQP09(b)
	case AMQP10:
		return nextAMQP10(b)
	case STOMP:
		return nextSTOMP(b), 0
	case WebSocket:
		return nextHTTP(b)
	}
	return Reply{Kind: Foreign}, 0
}

// Judge reads a response up to the message that decides the login. A WebSocket's frames are left to the caller.
func (p Protocol) Judge(response []byte) Reply {
	for {
		r, n := p.Next(response)
		isUndecided := r.Kind == Pending || (r.Kind == Opens && p != WebSocket)
		if !isUndecided || n == 0 {
			return r
		}
		response = response[n:]
	}
}
