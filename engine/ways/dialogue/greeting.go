package dialogue

import (
	"bytes"
	"errors"
	"math"
	"strings"

	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/tls"
)

// MaxGreetingLength bounds the bytes that a caller has to keep.
// A client's bytes count as opaque once it has sent as many.
const MaxGreetingLength = 16 << 10

// MinGreetingLength is how many bytes identify a greeting.
// Fewer may just as well be a whole message of another protocol.
const MinGreetingLength = 6

// A Greeting classifies what a client has sent before the server's first bytes. An incomplete greeting has
// the same kind as the complete one, and [IsUnfinished] tells the two apart.
type Greeting uint8

// These are the kinds.
const (
	GreetingNone Greeting = iota
	// GreetingHello is a greeting that changes no state at the server, such as a ClientHello or AMQP's protocol header.
	GreetingHello
	// GreetingLogin is a greeting that opens a session, such as a CONNECT. It may be sent twice,
	// but the original must not arrive after the copy.
	GreetingLogin
	// GreetingPipelined is a GreetingHello or a GreetingLogin followed by further bytes.
	// The server must answer, and nothing may be sent twice.
	GreetingPipelined
	// GreetingOpaque is anything else. The server may never answer it.
	GreetingOpaque
)

// IsRepeatable reports whether a server may get the bytes twice.
func (g Greeting) IsRepeatable() bool { return g <= GreetingLogin }

// A greetingScanner returns the length of a protocol's greeting at the start of b. The result exceeds len(b) if b
// ends inside the greeting, and is zero if b starts with something else.
type greetingScanner func(b []byte) int

// unfinished stands for the length of a greeting whose end has yet to come.
const unfinished = math.MaxInt

var greetingScanners = [...]struct {
	scan greetingScanner
	kind Greeting
}{
	{scanClientHello, GreetingHello},
	{scanAMQPHeader, GreetingHello},
	{scanWebSocketUpgrade, GreetingHello},
	{scanMQTTConnect, GreetingLogin},
	{scanSTOMPConnect, GreetingLogin},
}

// GreetingOf returns the kind of a client's first bytes, which are borrowed for the call.
func GreetingOf(b []byte) Greeting {
	kind, _ := scanGreeting(b)
	return kind
}

// IsUnfinished reports whether a client's first bytes, which are borrowed for the call, end inside a greeting.
// A server then waits for the rest.
func IsUnfinished(b []byte) bool {
	_, isUnfinished := scanGreeting(b)
	return isUnfinished
}

func scanGreeting(b []byte) (_ Greeting, isUnfinished bool) {
	switch {
	case len(b) == 0:
		return GreetingNone, false
	case len(b) >= MaxGreetingLength:
		return GreetingOpaque, false
	}
	for _, s := range greetingScanners {
		switch n := s.scan(b); {
		case n >= len(b):
			return s.kind, n > len(b)
		case n > 0:
			return GreetingPipelined, false
		}
	}
	return GreetingOpaque, false
}

// MayBeTLS reports whether a client's first bytes, which are borrowed for the call, begin like a ClientHello as far as
// they go. [MinGreetingLength] bytes settle that.
func MayBeTLS(b []byte) bool {
	// The record's type and major version come first, and the message's type follows the record's header (RFC 8446
	// sections 5.1 and 4).
	return startsLike(b, "\x16\x03") && startsLike(b[min(len(b), tls.HeadLen):], "\x01")
}

// scanClientHello accepts the handshake records of a client's first flight. Early data has another type (RFC 8446
// section 4.2.10).
func scanClientHello(b []byte) (length int) {
	// RFC 8446 sections 5.1 and 4.
	const (
		clientHello   = 1
		messageHeader = 4
	)
	if len(b) > tls.HeadLen && b[tls.HeadLen] != clientHello {
		return 0
	}
	missing := 0 // The message can span several records (RFC 8446 section 5.1).
	for length < len(b) && tls.Name(b[length]) == tls.Handshake {
		record, n, err := tls.Parse(b[length:])
		if errors.Is(err, parsers.ErrCut) {
			return unfinished
		}
		if err != nil {
			break
		}
		fragment := record.Fragment(b[length:])
		if length == 0 { // Parse accepts no handshake record that is shorter than a message's header.
			missing = messageHeader + int(fragment[1])<<16 + int(fragment[2])<<8 + int(fragment[3])
		}
		missing -= len(fragment)
		length += n
	}
	if length == len(b) && missing > 0 {
		return unfinished
	}
	return length
}

// scanMQTTConnect leaves the fields to the broker, so that a CONNECT with a quirk is still recognised.
func scanMQTTConnect(b []byte) int {
	if mqtt.Name(b[0]>>4) != mqtt.CONNECT || b[0]&0x0f != 0 {
		return 0
	}
	remaining, n, err := mqttpacket.ParseVarint(b[1:])
	if errors.Is(err, mqttpacket.ErrShortVarint) {
		return unfinished
	}
	if err != nil {
		return 0
	}

	body := b[1+n:]
	if !startsLike(body, "\x00\x04MQTT") && !startsLike(body, "\x00\x06MQIsdp") {
		return 0
	}
	return 1 + n + remaining
}

// scanAMQPHeader accepts the protocol header of AMQP 0-9-1 and 1.0.
func scanAMQPHeader(b []byte) int {
	const headerLength = 8
	if !startsLike(b, "AMQP") {
		return 0
	}
	return headerLength
}

// scanWebSocketUpgrade accepts the request that opens a WebSocket (RFC 6455 section 4.1). Any other GET may carry a
// reading in its URL, and a server may take its time for the answer.
func scanWebSocketUpgrade(b []byte) (length int) {
	if !startsLike(b, "GET /") {
		return 0
	}
	isUpgrade := false
	for line := range bytes.Lines(b) {
		isFirst := length == 0
		text := strings.ToLower(strings.TrimSpace(string(line)))
		length += len(line)
		protocols, isUpgradeField := strings.CutPrefix(text, "upgrade:")
		switch {
		case line[len(line)-1] != '\n':
		case isFirst && !strings.HasSuffix(text, " http/1.1"), text == "" && !isUpgrade:
			return 0
		case text == "":
			return length
		case isUpgradeField && strings.Contains(protocols, "websocket"):
			isUpgrade = true
		}
	}
	return unfinished
}

// scanSTOMPConnect accepts the frame that opens a session, and the empty lines that may follow any frame.
func scanSTOMPConnect(b []byte) int {
	for _, command := range [...]string{"CONNECT\n", "CONNECT\r\n", "STOMP\n", "STOMP\r\n"} {
		if !startsLike(b, command) {
			continue
		}
		_, rest, isWhole := bytes.Cut(b, []byte{0})
		if !isWhole {
			return unfinished
		}
		return len(b) - len(bytes.TrimLeft(rest, "\r\n"))
	}
	return 0
}

// startsLike reports whether b starts with the prefix, as far as b goes.
func startsLike(b []byte, prefix string) bool {
	n := min(len(b), len(prefix))
	return string(b[:n]) == prefix[:n]
}
