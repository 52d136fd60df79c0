package pathrace

import (
	"bytes"
	"errors"
	"strings"

	"sheaf/parsers"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/tls"
)

// maxGreeting bounds the bytes that are kept for a second leg. A client that has sent as many is not read any
// further until its path is chosen, and its bytes count as opaque.
const maxGreeting = 16 << 10

// A greeting says what a client has sent before the server's first bytes. An incomplete one counts like the whole.
type greeting uint8

const (
	greetingNone greeting = iota
	// greetingHello changes nothing at the server, as a ClientHello or the header of AMQP does not.
	greetingHello
	// greetingLogin opens a session, as a CONNECT does. It may be repeated, but must not arrive after its repetition.
	greetingLogin
	// greetingPipelined is one of those two and further bytes. The server must answer, and nothing may be repeated.
	greetingPipelined
	// greetingOpaque is anything else. The server may never answer it.
	greetingOpaque
)

// isRepeatable reports whether a server may get the bytes twice.
func (g greeting) isRepeatable() bool { return g <= greetingLogin }

// A greetingScanner returns the length of a protocol's greeting at the start of b. That is len(b) if the
// greeting is incomplete, and zero if b starts with something else.
type greetingScanner func(b []byte) int

var greetingScanners = [...]struct {
	scan greetingScanner
	kind greeting
}{
	{scanClientHello, greetingHello},
	{scanAMQPHeader, greetingHello},
	{scanWebSocketUpgrade, greetingHello},
	{scanMQTTConnect, greetingLogin},
	{scanSTOMPConnect, greetingLogin},
}

// classify returns the kind of a client's first bytes, which are borrowed for the call.
func classify(b []byte) greeting {
	switch {
	case len(b) == 0:
		return greetingNone
	case len(b) >= maxGreeting:
		return greetingOpaque
	}
	for _, s := range greetingScanners {
		switch n := s.scan(b); {
		case n == len(b):
			return s.kind
		case n > 0:
			return greetingPipelined
		}
	}
	return greetingOpaque
}

// scanClientHello accepts the handshake records of a client's first flight. Early data has another type (RFC 8446
// section 4.2.10).
func scanClientHello(b []byte) (length int) {
	for length < len(b) && tls.Name(b[length]) == tls.Handshake {
		_, n, err := tls.Parse(b[length:])
		if errors.Is(err, parsers.ErrCut) {
			return len(b)
		}
		if err != nil {
			break
		}
		length += n
	}
	return length
}

// scanMQTTConnect leaves the fields to the broker, so that a CONNECT with a quirk is still recognised.
func scanMQTTConnect(b []byte) int {
	const maxLengthBytes, continues = 4, 0x80 // MQTT 5.0 section 1.5.5.
	if mqtt.Name(b[0]>>4) != mqtt.CONNECT || b[0]&0x0f != 0 {
		return 0
	}
	remaining := 0
	for i := range maxLengthBytes {
		if 1+i == len(b) {
			return len(b)
		}
		remaining |= int(b[1+i]&^continues) << (7 * i)
		if b[1+i]&continues != 0 {
			continue
		}
		body := b[2+i:]
		if !startsLike(body, "\x00\x04MQTT") && !startsLike(body, "\x00\x06MQIsdp") {
			return 0
		}
		return min(2+i+remaining, len(b))
	}
	return 0
}

// scanAMQPHeader accepts the protocol header of AMQP 0-9-1 and 1.0.
func scanAMQPHeader(b []byte) int {
	const headerLength = 8
	if !startsLike(b, "AMQP") {
		return 0
	}
	return min(headerLength, len(b))
}

// scanWebSocketUpgrade accepts the request that opens a WebSocket (RFC 6455 section 4.1). Any other GET may carry a
// reading in its URL, and a server may take its time for the answer.
func scanWebSocketUpgrade(b []byte) (length int) {
	if !startsLike(b, "GET /") {
		return 0
	}
	isUpgrade := false
	for line := range bytes.Lines(b) {
		isFirst, text := length == 0, strings.ToLower(strings.TrimSpace(string(line)))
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
	return length
}

// scanSTOMPConnect accepts the frame that opens a session, and the empty lines that may follow any frame.
func scanSTOMPConnect(b []byte) int {
	for _, command := range [...]string{"CONNECT\n", "CONNECT\r\n", "STOMP\n", "STOMP\r\n"} {
		if startsLike(b, command) {
			rest := b[lengthThrough(b, "\x00"):]
			return len(b) - len(bytes.TrimLeft(rest, "\r\n"))
		}
	}
	return 0
}

// startsLike reports whether b starts with the prefix, as far as b goes.
func startsLike(b []byte, prefix string) bool {
	n := min(len(b), len(prefix))
	return string(b[:n]) == prefix[:n]
}

// lengthThrough returns the length of b up to and including a terminator, or len(b) if it has none.
func lengthThrough(b []byte, terminator string) int {
	if i := bytes.Index(b, []byte(terminator)); i >= 0 {
		return i + len(terminator)
	}
	return len(b)
}
