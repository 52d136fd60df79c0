package websocket

import "sheaf/parsers"

// A Name identifies a frame type, or the HTTP upgrade.
type Name uint8

// These are the names. With an inner protocol, Span.Name numbers them after that protocol's own message types.
const (
	Upgrade      Name = iota // the HTTP request or response
	Text                     // opcode 1
	Binary                   // opcode 2
	Close                    // opcode 8
	Ping                     // opcode 9
	Pong                     // opcode 10
	Continuation             // opcode 0; its spans get the name of the message that it continues
)

var names = [...]string{"UPGRADE", "TEXT", "BINARY", "CLOSE", "PING", "PONG", "CONTINUATION"}

// String returns the name in upper case.
func (n Name) String() string {
	if int(n) >= len(names) {
		return ""
	}
	return names[n]
}

func (n Name) class() parsers.Class {
	switch n {
	case Text, Binary, Continuation:
		return parsers.ClassData
	case Ping:
		return parsers.ClassPing
	case Pong:
		return parsers.ClassPong
	}
	return parsers.ClassUrgent
}

// maskCounter is the per-flow counter that the codec uses for masking keys.
const maskCounter = parsers.NumCounters - 1

// Protocol describes WebSocket with unknown content to a Registry. It has no well-known port.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "websocket",
		MessageNames: names[:],
		Content:      []uint8{uint8(Text), uint8(Binary)},
		Logins:       logins(uint8(Upgrade), parsers.Logins{}),
		Probe:        func(payload []byte) parsers.Confidence { return probe(payload, nil) },
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id, nil) },
	}
}

// Over describes the protocol inner over WebSocket to a Registry, under the name NAME-ws. It must be registered
// before Protocol. ports are the brokers' well-known ports. The inner protocol must not use the last of the
// parsers.NumCounters counters.
func Over(inner parsers.Protocol, ports ...uint16) parsers.Protocol {
	all := append([]string(nil), inner.MessageNames...)
	return parsers.Protocol{
		Name:         inner.Name + "-ws",
		Ports:        ports,
		MessageNames: append(all, names[:]...),
		Logins:       logins(uint8(len(inner.MessageNames))+uint8(Upgrade), inner.Logins),
		Probe:        func(payload []byte) parsers.Confidence { return probe(payload, &inner) },
		New:          func(id parsers.ProtocolID) parsers.Scanner { return NewScanner(id, &inner) },
	}
}
