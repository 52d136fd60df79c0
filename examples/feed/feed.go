// Package feed shows how to add a protocol. Feed is an invented protocol that sends
// news to subscribers over TCP. A message is
//
//	length(2) kind(1) fields
//
//	HELLO      "FEED" version(1)
//	SUBSCRIBE  topic
//	NEWS       serial(4) topic-length(1) topic body
//	ACK        serial(4)
//	PING
//
// where length counts the bytes that follow it. Each subscriber has its own
// increasing serial numbers.
//
// # Writing a parser
//
// [Protocol] gives the registry a name, the broker's ports, the message names, a probe
// and a scanner. Set UDP for a datagram protocol, where each datagram is one call to
// Scan, and Encrypted if the payload is ciphertext. A message's class determines its
// batching delay.
//
// A scanner must find messages wherever TCP splits them, and recover after a loss.
// [parsers.Cutter] does that, given a framer whose Front method parses one header.
// Front returns NeedMore if it needs more bytes, and Invalid as soon as they cannot be
// a message. It must not allocate, and must need only a bounded prefix. If messages do
// not start with their length, the framer implements Rest, as in parsers/nats.
//
// Front fills in a span. Messages with the same Key are compared with each other, and
// Event is the topic shown in reports. A hole is a field that differs per flow, such
// as the serial number. It is removed before bodies are compared, and predicted from
// one of the flow's four counters.
//
// [Probe] examines the start of any segment. Strong identifies the protocol on every
// port, so return it only for bytes that nothing else resembles.
//
// In feed_test.go, package parsertest checks the rules that all parsers must follow.
// lane_test.go checks that a fan-out arrives intact, and costs less with the parser.
package feed

import (
	"encoding/binary"

	"sheaf/parsers"
)

// A Kind is a message type. Reports show its name.
type Kind uint8

// These are the message types.
const (
	Hello Kind = iota + 1
	Subscribe
	News
	Ack
	Ping
)

var names = [...]string{Hello: "HELLO", Subscribe: "SUBSCRIBE", News: "NEWS", Ack: "ACK", Ping: "PING"}

// classes determines how long each message type may be delayed for batching.
var classes = [...]parsers.Class{Hello: parsers.ClassUrgent, Ack: parsers.ClassAck, Ping: parsers.ClassPing}

// Protocol describes Feed to a Registry.
func Protocol() parsers.Protocol {
	return parsers.Protocol{
		Name:         "feed",
		Ports:        []uint16{7411},
		MessageNames: names[:],
		Probe:        Probe,
		New: func(id parsers.ProtocolID) parsers.Scanner {
			return parsers.NewCutter[framer](id, maxHeader, 1)
		},
	}
}

// maxHeader is the longest prefix of a message that Front needs.
const maxHeader = 2 + 1 + 4 + 1 + 255

// A framer finds Feed messages for a parsers.Cutter. It keeps no per-flow state.
type framer struct {
	parsers.ByValue
	parsers.Sized // messages begin with their size
}

// Front implements parsers.Framer.
func (framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	if len(b) < 3 {
		return parsers.NeedMore
	}
	kind := Kind(b[2])
	size := 2 + int(binary.BigEndian.Uint16(b))
	if kind == 0 || kind > Ping {
		return parsers.Invalid
	}
	whole.Name = uint8(kind)
	whole.Class = classes[kind]
	whole.Len = size
	whole.Body = size
	var topic []byte
	switch inside := size - 3; kind {
	case Hello:
		if inside != 5 {
			return parsers.Invalid
		}
	case Subscribe:
		if inside < 1 || inside > 255 {
			return parsers.Invalid
		}
		if len(b) < size {
			return parsers.NeedMore
		}
		topic = b[3:size]
	case News:
		if inside < 5 {
			return parsers.Invalid
		}
		if len(b) < 8 {
			return parsers.NeedMore
		}
		whole.Body = 8 + int(b[7])
		if whole.Body > size {
			return parsers.Invalid
		}
		if len(b) < whole.Body {
			return parsers.NeedMore
		}
		topic = b[8:whole.Body]
		whole.AddHole(3, 4, parsers.HoleBig, 0, 1)
	case Ack:
		if inside != 4 {
			return parsers.Invalid
		}
		whole.AddHole(3, 4, parsers.HoleBig, 0, 1)
	case Ping:
		if inside != 0 {
			return parsers.Invalid
		}
	}
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, len(topic))
	if len(topic) > 0 {
		whole.Event = topic
	}
	return parsers.Complete
}

// Resync implements parsers.Framer: the next segment may begin with a message.
func (framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	if begin && Probe(p) != parsers.None {
		return 0, budget
	}
	return len(p), budget
}

// Probe reports whether b looks like Feed. A HELLO is unmistakable. Other valid
// messages could occur by chance, so they count only on the protocol's port.
func Probe(b []byte) parsers.Confidence {
	if len(b) == 0 {
		return parsers.None
	}
	if len(b) >= 8 && string(b[:7]) == "\x00\x06\x01FEED" {
		return parsers.Strong
	}
	for len(b) > 0 {
		var m parsers.Span
		switch v := (framer{}).Front(b, &m); {
		case v == parsers.Invalid:
			return parsers.None
		case v == parsers.NeedMore || m.Len > len(b):
			return parsers.Weak
		}
		b = b[m.Len:]
	}
	return parsers.Weak
}
