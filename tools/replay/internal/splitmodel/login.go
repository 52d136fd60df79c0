package splitmodel

import (
	"slices"
	"strings"

	"sheaf/engine/split/beat"
)

// A login stands for the first bytes of a connection that began before the capture. The gateways follow a connection
// only from those bytes on. A login negotiates no timeout, no confirmations and no extension.
type login struct {
	sent [2][]byte // sent is indexed by End.
	// parsers has the names under which the codec may have recognised the connection.
	parsers     []string
	isWebSocket bool
	// isOpen is set if a later payload may show the protocol inside WebSocket.
	isOpen bool
	// hidesConfirms is set if the real login, or what followed it, decides whether messages are answered.
	hidesConfirms bool
}

func newLogin(client, server string, hidesConfirms bool, parsers ...string) *login {
	return &login{sent: [2][]byte{[]byte(client), []byte(server)}, parsers: parsers, hidesConfirms: hidesConfirms}
}

// amqp10Open is a protocol header, and an open with an empty container ID.
const amqp10Open = "AMQP\x00\x01\x00\x00" + "\x00\x00\x00\x10\x02\x00\x00\x00" + "\x00\x53\x10\xc0\x03\x01\xa1\x00"

var (
	// The client of AMQP 0-9-1 sends the protocol header and connection.tune-ok, and the server connection.open-ok.
	amqpLogin = newLogin(
		"AMQP\x00\x00\x09\x01"+"\x01\x00\x00\x00\x00\x00\x0c\x00\x0a\x00\x1f\x00\x00\x00\x00\x00\x00\x00\x00\xce",
		"\x01\x00\x00\x00\x00\x00\x05\x00\x0a\x00\x29\x00\xce", true, "amqp", "amqp10")
	amqp10Login = newLogin(amqp10Open, amqp10Open, false, "amqp", "amqp10")
	stompLogin  = newLogin("CONNECT\naccept-version:1.2\n\n\x00", "CONNECTED\nversion:1.2\n\n\x00", true, "stomp")
	natsLogin   = newLogin("CONNECT {}\r\n", "INFO {}\r\n", false, "nats")
	mqttLogin   = newLogin("\x10\x0c\x00\x04MQTT\x04\x00\x00\x00\x00\x00", "\x20\x02\x01\x00", false)
)

// logins lists those that are tried, from the strictest framing on.
var logins = []*login{
	amqpLogin, amqp10Login, stompLogin, natsLogin,
	inWebSocket(amqpLogin), inWebSocket(amqp10Login), inWebSocket(stompLogin), inWebSocket(mqttLogin), inWebSocket(nil),
}

// inWebSocket returns an upgrade that is followed by another login, unless that is nil.
func inWebSocket(inner *login) *login {
	const upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\n\r\n"
	l := newLogin("GET / HTTP/1.1\r\n"+upgrade, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade, false)
	l.isWebSocket = true
	l.isOpen = inner == nil
	if inner != nil {
		client, server := inner.sent[Site], inner.sent[Hub]
		l.sent[Site] = append(append(l.sent[Site], finalBinary, masked|byte(len(client)), 0, 0, 0, 0), client...)
		l.sent[Hub] = append(append(l.sent[Hub], finalBinary, byte(len(server))), server...)
		l.hidesConfirms = inner.hidesConfirms
	}
	return l
}

// These are parts of the first two bytes of a WebSocket frame (RFC 6455 section 5.2).
const (
	finalText, finalBinary = 0x81, 0x82
	finalPing, finalPong   = 0x89, 0x8a
	compressed             = 0x40
	masked                 = 0x80
)

// beginsFrame reports whether a payload begins like a whole WebSocket message of the given end.
func beginsFrame(from End, b []byte) bool {
	return len(b) >= 2 && (b[1]&masked != 0) == (from == Site) &&
		slices.Contains([]byte{finalText, finalBinary, finalPing, finalPong}, b[0]&^compressed)
}

// guessLogin returns the login that a payload continues, or nil. parser is the name of the payload's protocol, or empty if
// the codec has not recognised it. The payload is borrowed for the call.
func guessLogin(from End, parser string, payload []byte) *login {
	mayBeWebSocket := parser == "" || parser == "websocket" || strings.HasSuffix(parser, "-ws")
	for _, l := range logins {
		mayFit := parser == "" || slices.Contains(l.parsers, parser)
		if l.isWebSocket {
			mayFit = mayBeWebSocket && beginsFrame(from, payload)
		}
		if mayFit && beat.Continues(from == Site, l.sent[from], payload) {
			return l
		}
	}
	return nil
}

// maxGuesses is how many payloads of a connection are examined for its login. A payload that begins or ends inside a
// message fits none.
const maxGuesses = 64

// A loginSearch looks for the login of a connection whose first bytes are missing, or some later ones.
type loginSearch struct {
	left  int // left is how many more payloads are examined.
	found *login
}

// next takes a payload as for guessLogin, and returns a login that replaces the earlier one, or nil.
func (s *loginSearch) next(from End, parser string, payload []byte) *login {
	if s.left == 0 {
		return nil
	}
	s.left--

	l := guessLogin(from, parser, payload)
	if l == nil || l == s.found || (s.found != nil && !l.isWebSocket) {
		return nil
	}
	s.found = l
	if !l.isOpen {
		s.left = 0
	}
	return l
}
